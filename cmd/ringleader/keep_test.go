package main

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/outputs"
)

func TestFileAndFolderOfOneName(t *testing.T) {
	files := []outputs.File{{Name: "a"}, {Name: "a/b"}, {Name: "a/b/c"}, {Name: "a~/d"}, {Name: "e"}}
	if got, want := renameClashes(files), map[string]string{"a": "a~~", "a/b": "a/b~"}; !maps.Equal(got, want) {
		t.Errorf("%v; want %v", got, want)
	}
}

// TestStoresOpenToAll: one closed folder on the way is enough, and a link does not count.
func TestStoresOpenToAll(t *testing.T) {
	outer, err := os.MkdirTemp("/tmp", "stores") // t.TempDir lies in a closed folder
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(outer)
	stores, link := filepath.Join(outer, "stores"), filepath.Join(t.TempDir(), "link")
	if err := errors.Join(os.Mkdir(stores, 0o700), os.Symlink(stores, link)); err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		outer, inner os.FileMode
		open         bool
	}{{0o755, 0o755, true}, {0o711, 0o711, true}, {0o750, 0o755, false}, {0o755, 0o770, false}} {
		if err := errors.Join(os.Chmod(outer, x.outer), os.Chmod(stores, x.inner)); err != nil {
			t.Fatal(err)
		}
		if isOpenToAll(stores) != x.open || isOpenToAll(link) != x.open {
			t.Errorf("%v in %v: want open %t", x.inner, x.outer, x.open)
		}
	}
}
