// Package overlays lets a test plant a fault in the source without changing the checkout.
package overlays

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
)

// Write returns a file for go's flag -overlay, which replaces the content of a source file.
func Write(t *testing.T, file, content string) string {
	dir := t.TempDir()
	replaced := filepath.Join(dir, filepath.Base(file))
	overlay := filepath.Join(dir, "overlay.json")
	text, err := json.Marshal(map[string]any{"Replace": map[string]string{file: replaced}})
	for _, err := range []error{err, os.WriteFile(replaced, []byte(content), 0o600), os.WriteFile(overlay, text, 0o600)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	return overlay
}
