package project

import (
	"errors"
	"io"
	"io/fs"
	"path"
	"strings"
)

// Limits of Linux.
const (
	maxLinks  = 40
	maxTarget = 4096
)

// linkedFS follows the links of an archive as os.Root follows those of a folder: none may leave it.
// The archive has the target of a link as its content.
type linkedFS struct{ archive fs.FS }

var errEscapes = errors.New("path escapes from the project's folder")

// Open implements fs.FS.
func (l linkedFS) Open(name string) (fs.File, error) {
	name, err := l.resolveLinks(name)
	if err != nil {
		return nil, err
	}
	return l.archive.Open(name)
}

// Lstat implements fs.ReadLinkFS.
func (l linkedFS) Lstat(name string) (fs.FileInfo, error) {
	dir, err := l.resolveLinks(path.Dir(name))
	if err != nil {
		return nil, err
	}
	return fs.Stat(l.archive, path.Join(dir, path.Base(name)))
}

// ReadLink implements fs.ReadLinkFS.
func (l linkedFS) ReadLink(name string) (string, error) {
	dir, err := l.resolveLinks(path.Dir(name))
	if err != nil {
		return "", err
	}
	if target, isLink := l.readTarget(path.Join(dir, path.Base(name))); isLink {
		return target, nil
	}
	return "", &fs.PathError{Op: "readlink", Path: name, Err: fs.ErrInvalid}
}

// readTarget reads a link whose folder has no links in its name.
func (l linkedFS) readTarget(name string) (target string, isLink bool) {
	f, err := l.archive.Open(name)
	if err != nil {
		return "", false
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || info.Mode().Type() != fs.ModeSymlink {
		return "", false
	}
	text, err := io.ReadAll(io.LimitReader(f, maxTarget))
	return string(text), err == nil && len(text) > 0
}

// resolveLinks returns the name without links that means the same file.
func (l linkedFS) resolveLinks(name string) (string, error) {
	done, links := ".", 0
	for parts := strings.Split(name, "/"); len(parts) > 0; {
		next := path.Join(done, parts[0])
		target, isLink := l.readTarget(next)
		if parts = parts[1:]; isLink {
			links, next, parts = links+1, done, append(strings.Split(target, "/"), parts...)
		}
		if done = next; !fs.ValidPath(done) || path.IsAbs(target) || links > maxLinks {
			return "", &fs.PathError{Op: "open", Path: name, Err: errEscapes}
		}
	}
	return done, nil
}
