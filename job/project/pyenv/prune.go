package pyenv

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// entry is a folder of the cache.
type entry struct {
	path string
	used time.Time // zero: it is not finished
	size int64
}

func readEntry(path string) entry {
	e := entry{path: path}
	if info, err := os.Stat(path + ".done"); err == nil {
		text, _ := os.ReadFile(path + ".done")
		e.used = info.ModTime()
		if e.size, err = strconv.ParseInt(string(text), 10, 64); err != nil {
			e.size = measureFolder(path) // earlier versions wrote no size
		}
	}
	return e
}

// measureFolder returns the bytes of the files below a folder.
func measureFolder(dir string) (size int64) {
	_ = filepath.WalkDir(dir, func(_ string, found fs.DirEntry, err error) error {
		if err == nil {
			if info, err := found.Info(); err == nil {
				size += info.Size()
			}
		}
		return nil
	})
	return size
}

// pruneCache removes the packages that were not used for keepFor, those that a killed process has
// left unfinished, and the oldest ones while the cache is too large. Packages in use stay. The next
// call tries again what fails. Lock files stay, so that all processes lock the same file.
func (c Cache) pruneCache(dir string) {
	var disk unix.Statfs_t
	if c.Size == 0 && unix.Statfs(dir, &disk) == nil {
		c.Size = int64(disk.Blocks) * disk.Bsize / 4
	}
	var entries []entry
	total := int64(0)
	folders, _ := os.ReadDir(dir)
	for _, folder := range folders {
		if folder.IsDir() && !strings.Contains(folder.Name(), ".") {
			e := readEntry(filepath.Join(dir, folder.Name()))
			entries, total = append(entries, e), total+e.size
		}
	}
	slices.SortFunc(entries, func(a, b entry) int { return a.used.Compare(b.used) })
	for _, e := range entries {
		if (time.Since(e.used) > keepFor || c.Size > 0 && total > c.Size) && e.remove() {
			total -= e.size
		}
	}
}

// remove removes an entry, unless it is in use or was used since it was read.
func (e entry) remove() bool {
	lock, err := os.Open(e.path + ".lock")
	if err != nil {
		return false
	}
	defer lock.Close()
	return tryLock(lock, unix.LOCK_EX) && readEntry(e.path).used.Equal(e.used) && os.RemoveAll(e.path+".done") == nil && os.RemoveAll(e.path) == nil
}
