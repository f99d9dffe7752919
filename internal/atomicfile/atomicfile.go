// Package atomicfile writes files that are complete or absent after a crash of the process or a
// power cut.
package atomicfile

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// TempPrefix begins the names of temporary files.
const TempPrefix = ".ringleader-tmp-"

// StaleAfter is the age at which a temporary file counts as abandoned.
const StaleAfter = time.Hour

// WriteFile writes data to the file at path, replaces an existing file, and returns when the new
// file is durable. Its permissions are perm, less the umask. WriteFile follows symbolic links, and
// writes into a device or a pipe, such as /dev/null, instead of replacing it.
func WriteFile(path string, data []byte, perm fs.FileMode) error {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return os.WriteFile(path, data, perm)
	}
	return Write(path, perm, false, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// Write is WriteFile for content that the function write produces. If write fails, Write changes
// nothing and wraps the error. With ifAbsent, Write keeps an existing file and returns fs.ErrExist;
// one of several writers at the same time succeeds.
func Write(path string, perm fs.FileMode, ifAbsent bool, write func(io.Writer) error) error {
	dir, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	defer dir.Close() // nothing is written through it
	return WriteIn(dir, filepath.Base(path), perm, ifAbsent, write)
}

// WriteIn is Write for the file name in an open directory.
func WriteIn(dir *os.Root, name string, perm fs.FileMode, ifAbsent bool, write func(io.Writer) error) (err error) {
	path := filepath.Join(dir.Name(), name)
	temp := TempPrefix + rand.Text()
	f, err := dir.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, perm)
	if err != nil {
		return fmt.Errorf("create a temporary file for %s: %w", path, causeOf(err))
	}
	defer func() {
		if removeErr := dir.Remove(temp); removeErr != nil && !errors.Is(removeErr, fs.ErrNotExist) {
			err = errors.Join(err, removeErr)
		}
	}()
	err = write(f)
	if err == nil {
		err = f.Sync()
	}
	// Network file systems report failed writes here.
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, causeOf(err))
	}
	if ifAbsent {
		err = placeNew(dir, temp, name)
	} else {
		err = dir.Rename(temp, name)
	}
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("write %s: %w", path, fs.ErrExist)
	} else if err != nil {
		return fmt.Errorf("put %s in place: %w", path, causeOf(err))
	}
	return SyncRoot(dir)
}

// causeOf returns the cause of an error that names a temporary file. The name is random, and
// callers that report only new errors would report each attempt.
func causeOf(err error) error {
	var file *fs.PathError
	var link *os.LinkError
	switch {
	case errors.As(err, &file) && strings.Contains(file.Path, TempPrefix):
		return file.Err
	case errors.As(err, &link):
		return link.Err
	}
	return err
}

// MkdirAll creates a directory and its missing parents, and returns when they are durable. The
// permissions of new directories are perm, less the umask.
func MkdirAll(dir string, perm fs.FileMode) error {
	if info, err := os.Stat(dir); err == nil && info.IsDir() {
		return nil
	}
	parent := filepath.Dir(dir)
	if parent != dir {
		if err := MkdirAll(parent, perm); err != nil {
			return err
		}
	}
	if err := os.Mkdir(dir, perm); err != nil {
		if info, statErr := os.Stat(dir); statErr == nil && info.IsDir() {
			return nil // created by another process
		}
		return err
	}
	return SyncDir(parent)
}

// SyncDir makes the names in a directory durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	return syncAndClose(d)
}

// SyncTree makes the files and directories in and below dir durable.
func SyncTree(dir string) error {
	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if e.IsDir() {
			return SyncDir(path)
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		return errors.Join(f.Sync(), f.Close())
	})
}

// SyncRoot is SyncDir for an open directory.
func SyncRoot(dir *os.Root) error {
	d, err := dir.Open(".")
	if err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	return syncAndClose(d)
}

func syncAndClose(dir *os.File) error {
	err := dir.Sync()
	// Some file systems cannot sync directories, and need not.
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.ENOTSUP) {
		err = nil
	}
	if err = errors.Join(err, dir.Close()); err != nil {
		return fmt.Errorf("sync directory %s: %w", dir.Name(), err)
	}
	return nil
}

// RemoveStale removes the temporary files from a directory that are older than StaleAfter.
func RemoveStale(dir *os.Root, now time.Time) error {
	entries, err := fs.ReadDir(dir.FS(), ".")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove stale files: %w", err)
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), TempPrefix) {
			continue
		}
		info, err := e.Info()
		if err == nil && now.Sub(info.ModTime()) > StaleAfter {
			err = dir.Remove(e.Name())
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove stale files: %w", err)
		}
	}
	return nil
}
