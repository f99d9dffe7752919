package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestChangedInputOfAScriptGetsANote(t *testing.T) {
	dir := t.TempDir()
	files := []string{filepath.Join(dir, "lr.txt"), filepath.Join(dir, "words.txt")}
	for i, c := range []struct {
		rate  string
		notes int
	}{{"1.0", 0}, {"1.0", 0}, {"0.1", 1}, {"0.1", 1}, {"1.0", 0}} {
		for file, content := range map[string]string{files[0]: c.rate, files[1]: "tea"} {
			if err := os.WriteFile(file, []byte(content), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		notes, err := checkInputs(dir, files, i > 0)
		if err != nil || len(notes) != c.notes || len(notes) == 1 && !strings.Contains(notes[0], "lr.txt has changed") {
			t.Errorf("call %d: notes %q, error %v; want %d", i, notes, err, c.notes)
		}
	}
}
