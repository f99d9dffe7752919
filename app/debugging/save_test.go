package debugging

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints/file"
)

// TestSavedArchiveStaysPrivate: the copy of a run's stored files has no more readers than they do.
func TestSavedArchiveStaysPrivate(t *testing.T) {
	const name = "code/private.zip"
	run, saved := t.TempDir(), t.TempDir()
	from, errFrom := file.Open(run)
	to, errTo := file.Open(saved)
	errFolder := os.Mkdir(filepath.Join(run, "code"), 0o777)
	errFile := os.WriteFile(filepath.Join(run, name), []byte("a key"), 0o600)
	if err := errors.Join(errFrom, errTo, errFolder, errFile); err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	defer to.Close()
	if err := copyObjects(t.Context(), from, to, name); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(filepath.Join(saved, name))
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o600 || info.Size() != int64(len("a key")) {
		t.Errorf("the copy has the mode %v and %d bytes", info.Mode(), info.Size())
	}
}
