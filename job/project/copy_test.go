package project

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestUnpackedTimeTellsCopiesApart(t *testing.T) {
	unpack := func(content string) time.Time {
		t.Helper()
		c := &Copy{Index: Index{Root: "/shop"}, files: map[string]file{
			"/shop/train.py":  newFile([]byte("pass"), 0),
			"/shop/scale.txt": newFile([]byte(content), 0),
		}}
		tree, _, err := c.Unpack(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		var last time.Time
		for name := range c.files {
			info, err := os.Stat(filepath.Join(tree, name))
			if err != nil {
				t.Fatal(err)
			}
			at := info.ModTime().UTC()
			if at.Year() != 1980 || !last.IsZero() && !at.Equal(last) {
				t.Errorf("%s has the time %v, expected one time in 1980 for all files", name, at)
			}
			last = at
		}
		return last
	}
	first := unpack("1.5")
	if again := unpack("1.5"); !again.Equal(first) {
		t.Errorf("the same copy has the times %v and %v", first, again)
	}
	if unpack("2.5").Equal(first) {
		t.Errorf("another copy with files of the same sizes also has the time %v", first)
	}
}
