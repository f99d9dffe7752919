// Package filemodes keeps a file as private as the files from which it was made.
package filemodes

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

const (
	groupBits  fs.FileMode = 0o070
	othersBits fs.FileMode = 0o007
)

// Modes says who must not get access to new files. It never gives more than the umask does. The
// zero value keeps nobody out.
type Modes struct {
	closed fs.FileMode // groupBits, othersBits or both
	// group is the only group that may read, if hasGroup is set.
	group    int
	hasGroup bool
}

// Of returns the modes that keep out whoever cannot read one of some files, or cannot enter one of
// some folders. Pipes and devices do not count, since their modes say nothing about their content.
func Of(paths ...string) (m Modes) {
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil || !info.IsDir() && !info.Mode().IsRegular() {
			continue // whoever reads the file reports the error
		}
		needed := fs.FileMode(0o044)
		if info.IsDir() {
			needed = 0o011
		}
		for _, class := range []fs.FileMode{groupBits, othersBits} {
			if info.Mode()&needed&class == 0 {
				m.closed |= class
			}
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && info.Mode()&needed&othersBits == 0 && !m.hasGroup {
			m.group, m.hasGroup = int(stat.Gid), true
		}
	}
	if m.closed != othersBits {
		return m.ForAnyGroup()
	}
	return m
}

// ForAnyGroup returns modes that leave new files in the group that the system gives them.
func (m Modes) ForAnyGroup() Modes { return Modes{closed: m.closed} }

// File returns the permissions with which to create a file. Call Apply or ApplyIn afterwards, which
// also set its group.
func (m Modes) File() fs.FileMode { return 0o666 &^ m.closed }

// Dir is File for a folder.
func (m Modes) Dir() fs.FileMode { return 0o777 &^ m.closed }

// NameExcluded says who is kept out, or returns "" if nobody is.
func (m Modes) NameExcluded() string {
	return map[fs.FileMode]string{groupBits: "the group", othersBits: "others", groupBits | othersBits: "the group and others"}[m.closed]
}

// Apply gives these modes to a new file or folder.
func (m Modes) Apply(path string) error {
	return m.apply(path, os.Lstat, os.Lchown, os.Chmod)
}

// ApplyIn is Apply for a name in an open folder.
func (m Modes) ApplyIn(dir *os.Root, name string) error {
	return m.apply(name, dir.Lstat, dir.Lchown, dir.Chmod)
}

// ApplyToTree is Apply for a folder and everything in it.
func (m Modes) ApplyToTree(dir string) error {
	if m.closed == 0 {
		return nil
	}
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return m.Apply(path)
	})
}

func (m Modes) apply(
	name string, lstat func(string) (fs.FileInfo, error), chown func(string, int, int) error, chmod func(string, fs.FileMode) error,
) error {
	if m.closed == 0 {
		return nil
	}
	info, err := lstat(name)
	if err != nil {
		return err
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || !info.IsDir() && stat.Nlink > 1 {
		return nil // an older file under a second name, whose modes are not ours to change
	}
	closed := m.closed
	if m.hasGroup && int(stat.Gid) != m.group && chown(name, -1, m.group) != nil {
		closed |= groupBits // it would be another group than the one that may read
	}
	if info.Mode()&closed == 0 {
		return nil
	}
	err = chmod(name, info.Mode()&^closed)
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EPERM) {
		return nil // the file is ours, so its file system has no modes
	}
	return err
}
