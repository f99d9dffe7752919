package place

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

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
		if Of(stores).IsOpenToAll() != x.open || Of(link).IsOpenToAll() != x.open || Of("s3://tmp").IsOpenToAll() {
			t.Errorf("%v in %v: want open %t", x.inner, x.outer, x.open)
		}
	}
}
