package atomicfile

import (
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// placement gives the file temp in dir the name, or returns fs.ErrExist if the name is taken.
type placement func(dir *os.Root, temp, name string) error

// placements are the ways to give a file a name that must be new, the safest first. SMB, FAT and
// most file systems over object stores have no hard links, and many of them no RENAME_NOREPLACE.
var placements = []placement{(*os.Root).Link, renameNoReplace, renameLocked}

// placeNew tries the placements in turn. File systems refuse what they lack with many different
// errors, so each error leads to the next way. A real fault fails the last one too.
func placeNew(dir *os.Root, temp, name string) (err error) {
	for _, place := range placements {
		if err = place(dir, temp, name); err == nil || errors.Is(err, fs.ErrExist) {
			break
		}
	}
	return err
}

func renameNoReplace(dir *os.Root, temp, name string) error {
	d, err := dir.Open(".")
	if err != nil {
		return err
	}
	defer d.Close()
	return unix.Renameat2(int(d.Fd()), temp, int(d.Fd()), name, unix.RENAME_NOREPLACE)
}

// renameLocked looks for the name and renames under a lock of the directory. The lock keeps out the
// writers of this machine, and those of other machines only if the file system shares locks.
func renameLocked(dir *os.Root, temp, name string) error {
	d, err := dir.Open(".")
	if err != nil {
		return err
	}
	defer d.Close() // ends the lock
	// A file system without locks leaves only the look for the name.
	for errors.Is(unix.Flock(int(d.Fd()), unix.LOCK_EX), unix.EINTR) {
	}
	if _, err := dir.Lstat(name); err == nil {
		return fs.ErrExist
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return dir.Rename(temp, name)
}
