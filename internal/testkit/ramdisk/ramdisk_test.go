package ramdisk

import (
	"os"
	"path/filepath"
	"testing"
)

// TestTempDir: temporary files can be written, wherever the directory is.
func TestTempDir(t *testing.T) {
	t.Setenv("TMPDIR", TempDir())
	if err := os.WriteFile(filepath.Join(t.TempDir(), "file"), []byte("x"), 0o600); err != nil {
		t.Error(err)
	}
}
