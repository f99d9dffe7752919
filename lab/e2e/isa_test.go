package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestISAOfAJob: the workers of `local` use no newer instructions than what.isa allows.
func TestISAOfAJob(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	if runtime.GOARCH != "amd64" {
		t.Skip("what.isa names instruction sets of amd64")
	}
	_, r := runLocal(t, writeJob(t, 1), "--workers", "1", "--set", "what.isa=avx2")
	text, err := os.ReadFile(filepath.Join(r.Checkpoint, "manifest.json"))
	noError(t, err)
	var manifest struct{ Numerics string }
	noError(t, json.Unmarshal(text, &manifest))
	if !strings.Contains(manifest.Numerics, "/avx2/") {
		t.Errorf("numerics class %q, want one with avx2", manifest.Numerics)
	}
}
