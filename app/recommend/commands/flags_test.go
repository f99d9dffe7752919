package commands

import (
	"path/filepath"
	"strings"
	"testing"
)

// TestFlagsWithoutEffect: the note comes before the command misses its input.
func TestFlagsWithoutEffect(t *testing.T) {
	t.Chdir(t.TempDir())
	importing := "data import log.csv --out " + filepath.Join(t.TempDir(), "shop")
	const evaluating = "evaluate --checkpoint run --data shop"
	for args, want := range map[string]string{
		importing + " --item-id sku":                                 "--item-id",
		importing + " --item-id sku --item-text title":               "",
		importing + " --item-id sku --vectors v.csv":                 "--item-id",
		importing + " --items-csv header=true":                       "--items-csv",
		importing + " --items-csv header=true --vectors v.csv":       "",
		importing + " --items-csv header=true --item-id a --items b": "",
		evaluating + " --towers-only --terms-before-cut":             "--terms-before-cut",
		evaluating + " --terms-before-cut":                           "",
	} {
		out, _ := command(t, strings.Fields(args)...)
		if !strings.Contains(out, want) || strings.Contains(out, "has no effect") != (want != "") {
			t.Errorf("%s: %q; want a note on %q", args, out, want)
		}
	}
}
