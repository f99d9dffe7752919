package project

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"time"
)

// findTime returns the time that a stored file has for a program whose machine lacks it.
//
// Programs rebuild a cache if its source is newer. An old time would keep another job's cache, and
// the present one would rebuild it at each loading. So the machine remembers, for each name, since
// when its jobs have had this content: a link in the user's cache points to the content's hash.
func (c *Copy) findTime(name string) time.Time {
	cache, err := os.UserCacheDir()
	if err != nil {
		return time.Now()
	}
	relative, _ := filepath.Rel(path.Dir(c.Main), name) // both are absolute
	link := filepath.Join(cache, "ringleader", "file-times", fmt.Sprintf("%x", sha256.Sum256([]byte(relative))))
	if known, _ := os.Readlink(link); known != c.hashRecorded(name) {
		_ = os.MkdirAll(filepath.Dir(link), 0o700) // any failure shows below
		_ = os.Remove(link)
		_ = os.Symlink(c.hashRecorded(name), link)
	}
	info, err := os.Lstat(link)
	if known, _ := os.Readlink(link); err != nil || known != c.hashRecorded(name) {
		return time.Now()
	}
	return info.ModTime()
}

// LoadsInTurns tells whether the workers of a machine must load the program one after another. They
// must if it uses a file that it writes, or if an edit on this disk may make each rebuild a cache.
func (c *Copy) LoadsInTurns() bool {
	for name, role := range c.Roles {
		if role == roleMain || role == roleModule || role == roleMarker {
			continue
		}
		if sum := hashFile(name); sum != "" && sum != c.hashRecorded(name) {
			return true
		}
	}
	return c.ReadsBack
}
