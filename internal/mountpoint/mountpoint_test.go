package mountpoint

import (
	"os"
	"path/filepath"
	"testing"
)

// TestOnlyMountPointsCount uses /proc, because only root could mount a file.
func TestOnlyMountPointsCount(t *testing.T) {
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink("/proc", link); err != nil {
		t.Fatal(err)
	}
	for path, expected := range map[string]bool{"/proc": true, link: true, "/proc/version": false, "mountpoint.go": false, "missing": false} {
		if got := isMounted(path); got != expected {
			t.Errorf("%s: mounted is %t", path, got)
		}
	}
}
