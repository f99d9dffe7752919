//go:build !lean

package importer_test

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/importer"
)

// The advice for rows inside an object works, also if the object is longer than the file's head.
func TestWrappedRows(t *testing.T) {
	t.Parallel()
	text := "{\n\"orders\": [" + strings.Repeat(" ", 1<<20) + `{"user": "a", "time": "2024-01-01", "item": "x"}]}`
	o := importer.Options{Sources: []string{put(t, "log.json", text)}, Out: t.TempDir(), Cut: "end"}
	_, err := importer.Import(t.Context(), o)
	wantError(t, err, `the list "orders"`)
	_, o.SQL, _ = strings.Cut(err.Error(), "reads them: ")
	imported(t, o)
}

func TestJSONWithoutNamesIsNamed(t *testing.T) {
	t.Parallel()
	sources := []string{put(t, "a.json", `{"user": "a"}`), put(t, "b.json", "[1]\n[2]\n")}
	_, err := importer.Import(t.Context(), importer.Options{Sources: sources, Out: t.TempDir()})
	wantError(t, err, "b.json: want an object with named fields")
}
