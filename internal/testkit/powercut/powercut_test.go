package powercut

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestCut checks that a power cut loses a file that was not synced, and keeps one that was.
func TestCut(t *testing.T) {
	d := NewDisk(t)
	for _, name := range []string{"synced", "unsynced"} {
		f, err := os.Create(filepath.Join(d.Dir, name))
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteString("content")
		if name == "synced" {
			err = errors.Join(err, f.Sync())
		}
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	after := d.Cut(t)
	if b, err := os.ReadFile(filepath.Join(after, "synced")); err != nil || string(b) != "content" {
		t.Errorf("the synced file holds %q, %v", b, err)
	}
	if b, err := os.ReadFile(filepath.Join(after, "unsynced")); err == nil && len(b) > 0 {
		t.Errorf("the unsynced file holds %q: this disk loses nothing", b)
	}
}
