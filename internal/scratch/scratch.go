// Package scratch makes temporary directories. If a process is killed, the next process that needs
// such a directory removes the abandoned one.
package scratch

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// ErrInUse means that a living process uses the directory.
var ErrInUse = errors.New("in use by another process")

// Dir is a temporary directory. A lock shows other processes that its owner is alive; the kernel
// releases the lock when the owner dies.
type Dir struct {
	Path string
	// Abandoned is set if a dead process had left the directory behind. Its files were removed.
	Abandoned bool

	lock *os.File
}

// Create creates the directory path for this process alone. The parent must exist. If a living
// process uses the directory, the error is ErrInUse.
func Create(path string) (*Dir, error) {
	for {
		err := os.Mkdir(path, 0o700)
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return nil, fmt.Errorf("create temporary directory: %w", err)
		}
		d := &Dir{Path: path, Abandoned: err != nil}
		d.lock, err = lockDir(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue // removed between the two calls
		}
		if err == nil && d.Abandoned {
			err = removeContent(path)
		}
		if err != nil {
			return nil, fmt.Errorf("create temporary directory %s: %w", path, err)
		}
		return d, nil
	}
}

// CreateTemp creates a directory with a new name that begins with prefix, in the system's directory
// for temporary files. In containers /tmp may be read-only. CreateTemp then tries /var/tmp and the
// working directory.
func CreateTemp(prefix string) (*Dir, error) {
	d, err := CreateIn(os.TempDir(), prefix)
	if err == nil {
		return d, nil
	}
	if os.TempDir() != "/tmp" { // the user has chosen a directory
		return nil, fmt.Errorf("%w; TMPDIR must name a directory that can be written", err)
	}
	for _, parent := range []string{"/var/tmp", "."} {
		if d, err := CreateIn(parent, prefix); err == nil {
			return d, nil
		}
	}
	return nil, fmt.Errorf("%w; TMPDIR names another directory for temporary files", err)
}

// CreateIn creates a directory with a new name in parent. It first removes such directories of dead
// processes. The name is short, because the path of a unix socket has at most 107 bytes.
func CreateIn(parent, prefix string) (*Dir, error) {
	removeAbandoned(parent, prefix)
	for {
		d, err := Create(filepath.Join(parent, prefix+rand.Text()[:12]))
		if errors.Is(err, ErrInUse) {
			continue // another process has taken the new directory for an abandoned one
		}
		return d, err
	}
}

// Remove removes the directory with its content.
func (d *Dir) Remove() error {
	return errors.Join(os.RemoveAll(d.Path), d.lock.Close())
}

// removeAbandoned removes the directories of dead processes. It leaves those that it may not
// remove.
func removeAbandoned(parent, prefix string) {
	entries, _ := os.ReadDir(parent) // without a list there is nothing to remove
	for _, e := range entries {
		if !e.IsDir() || !strings.HasPrefix(e.Name(), prefix) {
			continue
		}
		path := filepath.Join(parent, e.Name())
		if lock, err := lockDir(path); err == nil {
			_ = errors.Join(os.RemoveAll(path), lock.Close())
		}
	}
}

// lockDir locks a directory until the returned file is closed. If the directory is removed
// meanwhile, the error is fs.ErrNotExist.
func lockDir(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = ErrInUse
	}
	var locked, present fs.FileInfo
	if err == nil {
		locked, err = f.Stat()
	}
	if err == nil {
		present, err = os.Lstat(path)
	}
	if err == nil && !os.SameFile(locked, present) {
		err = fs.ErrNotExist
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func removeContent(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}
