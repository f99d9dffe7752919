package file

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
)

// ErrSymlink means that a directory or file of the store is a symbolic link.
var ErrSymlink = fmt.Errorf("%w: it is a symbolic link, which a store does not follow", checkpoints.ErrNotExist)

// openRoot opens the directory of the store.
func (s *Store) openRoot() (*os.Root, error) {
	stat, open, dir := os.Stat, os.OpenRoot, s.dir
	if s.limit != "" {
		limit, relative, err := s.openLimit()
		if err != nil {
			return nil, err
		}
		defer limit.Close()
		stat, open, dir = limit.Stat, limit.OpenRoot, relative
	}
	root, err := open(dir)
	if err != nil {
		// The error of OpenRoot does not wrap ENOTDIR.
		if info, statErr := stat(dir); statErr == nil && !info.IsDir() {
			err = fmt.Errorf("%w: %s is not a directory", checkpoints.ErrDenied, s.dir)
		}
		return nil, err
	}
	return root, nil
}

// openLimit opens the directory that the store may not leave, and returns the path of the store in
// that directory.
func (s *Store) openLimit() (limit *os.Root, relative string, err error) {
	if relative, err = filepath.Rel(s.limit, s.dir); err != nil {
		return nil, "", err
	}
	limit, err = os.OpenRoot(s.limit)
	return limit, relative, err
}

// createRoot creates the directory of the store with its parents, durably, and opens it.
func (s *Store) createRoot() (*os.Root, error) {
	root, err := s.openRoot()
	if !errors.Is(err, fs.ErrNotExist) {
		return root, err
	}
	if s.limit == "" {
		if err := atomicfile.MkdirAll(filepath.Dir(s.dir), fs.ModePerm); err != nil {
			return nil, err
		}
		if err := atomicfile.MkdirAll(s.dir, s.modes.Dir()); err != nil {
			return nil, err
		}
		if err := s.modes.Apply(s.dir); err != nil {
			return nil, err
		}
		return s.openRoot()
	}
	limit, relative, err := s.openLimit()
	if err != nil {
		return nil, err
	}
	return walkDirs(limit, filepath.ToSlash(relative), func(parent *os.Root, name string) (*os.Root, error) {
		if err := s.createDir(parent, name); err != nil {
			return nil, err
		}
		return parent.OpenRoot(name)
	})
}

// walkDirs opens the directories of a path one after the other, closes all but the last, and
// returns that one. It takes over root.
func walkDirs(root *os.Root, dirs string, open func(parent *os.Root, name string) (*os.Root, error)) (*os.Root, error) {
	if dirs == "." {
		return root, nil
	}
	for name := range strings.SplitSeq(dirs, "/") {
		next, err := open(root, name)
		_ = root.Close() // only read
		if err != nil {
			return nil, err
		}
		root = next
	}
	return root, nil
}

// openDir opens a directory below the root without following symbolic links.
func (s *Store) openDir(dir string) (*os.Root, error) {
	root, err := s.openRoot()
	if err != nil {
		return nil, err
	}
	return walkDirs(root, path.Clean(dir), openSubdir)
}

// makeDir is openDir, but creates missing directories, durably.
func (s *Store) makeDir(dir string) (*os.Root, error) {
	root, err := s.createRoot()
	if err != nil {
		return nil, err
	}
	return walkDirs(root, path.Clean(dir), func(parent *os.Root, name string) (*os.Root, error) {
		if err := s.createDir(parent, name); err != nil {
			return nil, err
		}
		next, err := openSubdir(parent, name)
		if errors.Is(err, ErrSymlink) || errors.Is(err, unix.ENOTDIR) {
			err = fmt.Errorf("%w: %s is not a directory", checkpoints.ErrDenied, filepath.Join(parent.Name(), name))
		}
		return next, err
	})
}

// createDir creates a directory durably, unless the name exists.
func (s *Store) createDir(parent *os.Root, name string) error {
	if _, err := parent.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	err := parent.Mkdir(name, s.modes.Dir())
	if err == nil {
		err = s.modes.ApplyIn(parent, name)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return atomicfile.SyncRoot(parent)
}

// openSubdir opens a directory in parent. It refuses a symbolic link, even one that replaces the
// directory at the same time.
func openSubdir(parent *os.Root, name string) (*os.Root, error) {
	entry, err := parent.Lstat(name)
	if err != nil {
		return nil, err
	}
	switch {
	case entry.Mode().Type() == fs.ModeSymlink:
		return nil, ErrSymlink
	case !entry.IsDir():
		return nil, unix.ENOTDIR
	}
	dir, err := parent.OpenRoot(name)
	if err != nil {
		return nil, err
	}
	if opened, err := dir.Stat("."); err != nil || !os.SameFile(entry, opened) {
		return nil, errors.Join(fmt.Errorf("%w: %s changed while it was opened", checkpoints.ErrUnavailable, name),
			err, dir.Close())
	}
	return dir, nil
}

// removeEmptyDirs removes a directory below the root, and its parents, as long as they are empty.
// It makes the removal durable.
func (s *Store) removeEmptyDirs(dir string) error {
	for dir = path.Clean(dir); dir != "."; dir = path.Dir(dir) {
		parent, err := s.openDir(path.Dir(dir))
		if err != nil {
			return ignoreMissing(err)
		}
		removed, err := removeEmptyDir(parent, path.Base(dir))
		if err := errors.Join(err, parent.Close()); err != nil || !removed {
			return err
		}
	}
	return nil
}

// removeEmptyDir removes a directory if it is empty. os.Root.Remove would also remove a file that
// has just replaced the directory.
func removeEmptyDir(parent *os.Root, name string) (removed bool, err error) {
	f, err := parent.Open(".")
	if err != nil {
		return false, err
	}
	defer f.Close()
	if unix.Unlinkat(int(f.Fd()), name, unix.AT_REMOVEDIR) != nil {
		return false, nil // not empty, or already removed
	}
	return true, atomicfile.SyncRoot(parent)
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, checkpoints.ErrNotExist) {
		return nil
	}
	return err
}
