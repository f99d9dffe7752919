package project

import (
	"io/fs"
	"os"
	"path"
	"syscall"

	"github.com/ringleader-dev/ringleader/internal/place"
)

// ChooseMode returns the permissions with which the copy has no more readers in an existing folder
// than its most private file. The program's own file does not count, since each checkpoint has its
// text. A copy that comes from an archive on this machine is as private as that archive too.
func (c *Copy) ChooseMode(folder string) fs.FileMode {
	folder = resolveLinks(folder)
	group := uint32(os.Getegid())
	if info, err := os.Stat(folder); err == nil && info.Mode()&fs.ModeSetgid != 0 {
		group = findGroup(info)
	}
	mode := fs.FileMode(0o666)
	if archive := place.Of(c.Record.Archive); archive.IsFolder() {
		mode &= limitReaders(archive.String(), folder, group)
	}
	for name := range c.files {
		if name != c.Main && c.Roles[name] != roleMarker {
			mode &= limitReaders(name, folder, group)
		}
	}
	return mode
}

// limitReaders returns permissions that admit a group and the other users only if they can read a
// file. The folders around the file count too, unless they also contain the folder of the copy.
func limitReaders(name, folder string, group uint32) fs.FileMode {
	mode := fs.FileMode(0o666)
	needed := fs.FileMode(0o004) // to read the file, and then to enter its folders
	for at := resolveLinks(name); !isBelow(folder, at); at = path.Dir(at) {
		info, err := os.Stat(at)
		if err != nil {
			break // the file comes from an archive
		}
		ofGroup := info.Mode()
		if findGroup(info) == group {
			ofGroup >>= 3
		}
		if ofGroup&needed == 0 {
			mode &^= 0o060
		}
		if info.Mode()&needed == 0 {
			mode &^= 0o006
		}
		needed = 0o001
	}
	return mode
}

func findGroup(info fs.FileInfo) uint32 { return info.Sys().(*syscall.Stat_t).Gid }
