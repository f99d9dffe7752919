// Package file keeps the objects of a store in a directory, one file each, under their names.
//
// The store follows no symbolic links below its directory: a link is neither an object nor a
// directory. So a job can neither read nor delete files outside of its store by placing links
// there.
package file

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/filemodes"
)

// Store is a directory. Objects are durable when Put returns, also for other machines if the
// directory is shared.
type Store struct {
	dir   string
	limit string // directory that contains dir, and that no link may leave; empty = no limit
	modes filemodes.Modes
}

var (
	_ checkpoints.Store   = (*Store)(nil)
	_ checkpoints.Sweeper = (*Store)(nil)
)

// Open opens the store in a directory, which the first Put creates if it is missing. The file
// system must have hard links, which choose one winner among several writers.
func Open(dir string) (*Store, error) { return OpenWithin("", dir) }

// OpenWithin is Open for a directory in the directory limit. The path of the store may contain
// symbolic links, but they must not lead out of limit. An empty limit allows every path.
func OpenWithin(limit, dir string) (*Store, error) {
	s := &Store{limit: limit}
	var err error
	if s.dir, err = filepath.Abs(dir); err != nil {
		return nil, fmt.Errorf("open store %q: %w", clipPath(dir), wrapError(err))
	}
	root, err := s.openRoot()
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	} else if err != nil {
		return nil, fmt.Errorf("open store %q: %w", clipPath(dir), wrapError(err))
	}
	return s, root.Close()
}

// SetModes sets who is kept out of new files and directories. Call it before the first Put.
func (s *Store) SetModes(modes filemodes.Modes) { s.modes = modes }

// URL implements checkpoints.Store.
func (s *Store) URL() string {
	return (&url.URL{Scheme: "file", Path: filepath.ToSlash(s.dir)}).String()
}

// Close implements checkpoints.Store. A store in a directory holds no resources.
func (s *Store) Close() {}

// Put implements checkpoints.Store.
func (s *Store) Put(ctx context.Context, name string, body io.ReadSeeker, size int64, sum []byte, ifAbsent bool) error {
	if err := s.putObject(ctx, name, body, size, sum, ifAbsent); err != nil {
		return fmt.Errorf("put %s: %w", name, wrapError(err))
	}
	return nil
}

func (s *Store) putObject(
	ctx context.Context, name string, body io.ReadSeeker, size int64, sum []byte, ifAbsent bool,
) error {
	if err := checkRequest(ctx, name); err != nil {
		return err
	}
	put := func() error {
		dir, err := s.makeDir(path.Dir(name))
		if err != nil {
			return err
		}
		defer dir.Close()
		if ifAbsent {
			if _, err := dir.Lstat(path.Base(name)); err == nil {
				return checkpoints.ErrExist
			}
		}
		if err := atomicfile.RemoveStale(dir, time.Now()); err != nil {
			return err
		}
		err = atomicfile.WriteIn(dir, path.Base(name), s.modes.File(), ifAbsent, func(w io.Writer) error {
			return copyBody(ctx, w, body, size, sum)
		})
		if err != nil {
			return err
		}
		return s.modes.ApplyIn(dir, path.Base(name))
	}
	// A concurrent Delete may remove the new directory while it is still empty.
	err := put()
	for attempt := 0; attempt < 3 && errors.Is(err, fs.ErrNotExist); attempt++ {
		err = put()
	}
	return err
}

// copyBody copies body and checks its size and hash.
func copyBody(ctx context.Context, w io.Writer, body io.ReadSeeker, size int64, sum []byte) error {
	if _, err := body.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("seek body: %w", err)
	}
	hash := sha256.New()
	if sum != nil {
		w = io.MultiWriter(w, hash)
	}
	// Try to read one byte more, to notice a body that is too long.
	n, err := io.Copy(w, io.LimitReader(contextReader{ctx, body}, size+1))
	if err != nil {
		return err
	}
	if n != size || sum != nil && !bytes.Equal(hash.Sum(nil), sum) {
		return fmt.Errorf("%w: the body does not have the announced %d bytes with SHA-256 %x",
			checkpoints.ErrCorrupt, size, sum)
	}
	return nil
}

// Open implements checkpoints.Store.
func (s *Store) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	dir, _, err := s.findObject(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, wrapError(err))
	}
	defer dir.Close()
	f, err := dir.Open(path.Base(name))
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, wrapError(err))
	}
	return struct {
		io.Reader
		io.Closer
	}{contextReader{ctx, f}, f}, nil
}

// Stat implements checkpoints.Store.
func (s *Store) Stat(ctx context.Context, name string) (checkpoints.Info, error) {
	dir, info, err := s.findObject(ctx, name)
	if err != nil {
		return checkpoints.Info{}, fmt.Errorf("stat %s: %w", name, wrapError(err))
	}
	return checkpoints.Info{Name: name, Size: info.Size(), Modified: info.ModTime()}, dir.Close()
}

// findObject opens the directory of an object and describes its file.
func (s *Store) findObject(ctx context.Context, name string) (*os.Root, fs.FileInfo, error) {
	if err := checkRequest(ctx, name); err != nil {
		return nil, nil, err
	}
	dir, err := s.openDir(path.Dir(name))
	if err != nil {
		return nil, nil, err
	}
	info, err := dir.Lstat(path.Base(name))
	switch {
	case err != nil:
	case info.Mode().Type() == fs.ModeSymlink:
		err = ErrSymlink
	case !info.Mode().IsRegular():
		err = fmt.Errorf("%w: not a file", checkpoints.ErrNotExist)
	}
	if err != nil {
		return nil, nil, errors.Join(err, dir.Close())
	}
	return dir, info, nil
}

// List implements checkpoints.Store.
func (s *Store) List(ctx context.Context, prefix string) ([]checkpoints.Info, error) {
	var list []checkpoints.Info
	err := s.walkFiles(ctx, prefix, func(name string, info fs.FileInfo) error {
		if strings.HasPrefix(name, prefix) && checkpoints.CheckName(name) == nil {
			list = append(list, checkpoints.Info{Name: name, Size: info.Size(), Modified: info.ModTime()})
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", prefix, wrapError(err))
	}
	slices.SortFunc(list, func(a, b checkpoints.Info) int { return cmp.Compare(a.Name, b.Name) })
	return list, nil
}

// walkFiles calls do for the regular files in and below the directory of a prefix.
func (s *Store) walkFiles(ctx context.Context, prefix string, do func(name string, info fs.FileInfo) error) error {
	if err := checkpoints.CheckPrefix(prefix); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	start, _ := path.Split(prefix)
	dir, err := s.openDir(start)
	if err != nil {
		return ignoreMissing(err)
	}
	defer dir.Close()
	return fs.WalkDir(dir.FS(), ".", func(name string, d fs.DirEntry, err error) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err == nil && d.Type().IsRegular() {
			var info fs.FileInfo
			if info, err = d.Info(); err == nil {
				err = do(start+name, info)
			}
		}
		// A directory of another program, such as lost+found, is skipped if it cannot be read.
		if errors.Is(err, fs.ErrPermission) && name != "." && !checkpoints.IsDir(name) {
			return nil
		}
		return ignoreMissing(err) // removed during the walk
	})
}

// Delete implements checkpoints.Store. It also removes directories that become empty.
func (s *Store) Delete(ctx context.Context, name string) error {
	if err := s.deleteObject(ctx, name); err != nil {
		return fmt.Errorf("delete %s: %w", name, wrapError(err))
	}
	return nil
}

func (s *Store) deleteObject(ctx context.Context, name string) error {
	dir, _, err := s.findObject(ctx, name)
	if err == nil {
		err = errors.Join(ignoreMissing(dir.Remove(path.Base(name))), atomicfile.SyncRoot(dir),
			atomicfile.RemoveStale(dir, time.Now()), dir.Close())
	}
	if err := ignoreMissing(err); err != nil {
		return err
	}
	return s.removeEmptyDirs(path.Dir(name)) // a failed Put may have created them
}

// Sweep implements checkpoints.Sweeper: it removes the temporary files of dead writers, and
// directories that become empty.
func (s *Store) Sweep(ctx context.Context, prefix string, before time.Time) (n int, err error) {
	err = s.walkFiles(ctx, prefix, func(name string, info fs.FileInfo) error {
		if !strings.HasPrefix(path.Base(name), atomicfile.TempPrefix) || !info.ModTime().Before(before) {
			return nil
		}
		dir, err := s.openDir(path.Dir(name))
		if err != nil {
			return err
		}
		if err := errors.Join(dir.Remove(path.Base(name)), dir.Close()); err != nil {
			return err
		}
		n++
		return s.removeEmptyDirs(path.Dir(name))
	})
	if err != nil {
		return n, fmt.Errorf("sweep %s: %w", prefix, wrapError(err))
	}
	return n, nil
}

// checkRequest checks the context and the name of an object.
func checkRequest(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return checkpoints.CheckName(name)
}
