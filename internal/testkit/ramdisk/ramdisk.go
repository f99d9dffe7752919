// Package ramdisk keeps the temporary files of tests in memory. A coordinator syncs its log to the
// disk after each entry, which would take most of the time of tests with coordinators. With this
// package, the tests of package coordinator take 6 s instead of 25 s.
package ramdisk

import (
	"os"

	"golang.org/x/sys/unix"
)

const (
	dir     = "/dev/shm"
	minFree = 1 << 30 // containers often have only 64 MiB
)

// TempDir returns a directory for temporary files: in memory, if the machine has a file system for
// that with enough room. TestMain sets $TMPDIR to it, so that t.TempDir uses it.
func TempDir() string {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil || fs.Bavail*uint64(fs.Bsize) < minFree || unix.Access(dir, unix.W_OK) != nil {
		return os.TempDir()
	}
	return dir
}
