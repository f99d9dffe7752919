package atomicfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/powercut"
)

// TestPowerCut cuts the power right after files were written in new directories, and after a file
// was replaced.
func TestPowerCut(t *testing.T) {
	disk := powercut.NewDisk(t)
	dir := filepath.Join(disk.Dir, "new", "dir")
	first := func(w io.Writer) error { _, err := io.WriteString(w, "first"); return err }
	if err := errors.Join(MkdirAll(dir, 0o755), WriteFile(filepath.Join(dir, "a"), []byte("old"), 0o644), Write(filepath.Join(dir, "b"), 0o644, true, first)); err != nil {
		t.Fatal(err)
	}
	wantSurvivors(t, filepath.Join(disk.Cut(t), "new", "dir"), map[string]string{"a": "old", "b": "first"})
	if err := WriteFile(filepath.Join(dir, "a"), []byte("new"), 0o644); err != nil {
		t.Fatal(err)
	}
	wantSurvivors(t, filepath.Join(disk.Cut(t), "new", "dir"), map[string]string{"a": "new", "b": "first"})

	// Files that were written without this package are durable after SyncTree.
	tree := filepath.Join(disk.Dir, "tree")
	if err := errors.Join(MkdirAll(tree, 0o755), os.WriteFile(filepath.Join(tree, "c"), []byte("c"), 0o644), SyncTree(tree)); err != nil {
		t.Fatal(err)
	}
	wantSurvivors(t, filepath.Join(disk.Cut(t), "tree"), map[string]string{"c": "c"})
}

// wantSurvivors is wantFiles, but allows temporary files: their removal need not be durable.
func wantSurvivors(t *testing.T, dir string, want map[string]string) {
	t.Helper()
	for name, content := range want {
		if have, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(have) != content {
			t.Errorf("after the power cut, %s holds %q, %v; want %q", name, have, err, content)
		}
	}
}
