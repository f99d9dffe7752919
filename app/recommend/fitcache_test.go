package recommend

import (
	"os"
	"path/filepath"
	"testing"
)

func TestFitCache(t *testing.T) {
	dir, fits := t.TempDir(), 0
	expect := func(dir, key string, want int) {
		t.Helper()
		if got, err := fitOnce(fitCache(dir), key, func() (int, error) { fits++; return fits, nil }); got != want || err != nil {
			t.Fatalf("key %s: the result of fit %d, %v; want that of fit %d", key, got, err, want)
		}
	}
	expect(dir, "monday", 1)
	expect(dir, "monday", 1)
	files, err := filepath.Glob(dir + "/*")
	noError(t, err)
	expect(dir, "tuesday", 2)
	text, err := os.ReadFile(files[0])
	noError(t, err)
	noError(t, os.WriteFile(files[0], append(text, '7'), 0o666)) // damaged, but still JSON
	expect(dir, "monday", 3)
	expect(dir, "monday", 3)
	expect(files[0], "monday", 4) // no folder can be made there
}
