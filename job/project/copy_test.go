package project

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A cache of one content must look outdated to a job with another, and only to such a job.
func TestUnpackedTimeFollowsTheContent(t *testing.T) {
	cache, longAgo := t.TempDir(), time.Unix(1e9, 0)
	t.Setenv("XDG_CACHE_HOME", cache)
	looksNew := func(folder, content string) bool {
		t.Helper()
		c := &Copy{Index: Index{Root: folder, Main: folder + "/train.py"}, files: map[string]file{folder + "/scale.txt": newFile([]byte(content), 0)}}
		tree, _, err := c.Unpack(t.TempDir())
		noError(t, err)
		info, err := os.Stat(tree + folder + "/scale.txt")
		noError(t, err)
		links, err := filepath.Glob(cache + "/ringleader/file-times/*")
		noError(t, err)
		for _, link := range links { // time passes
			noError(t, unix.Lutimes(link, []unix.Timeval{{Sec: longAgo.Unix()}, {Sec: longAgo.Unix()}}))
		}
		return info.ModTime().After(longAgo)
	}
	for i, c := range []struct {
		folder, content string
		isNew           bool
	}{{"/ada", "1.5", true}, {"/ada", "1.5", false}, {"/bob", "2.5", true}, {"/ada", "1.5", true}, {"/bob", "1.5", false}} {
		if got := looksNew(c.folder, c.content); got != c.isNew {
			t.Errorf("job %d, %+v: the file looks new: %v", i, c, got)
		}
	}
}
