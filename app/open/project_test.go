package open

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUnusedLockOfAScriptIsNamed(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"train.py": "pass", "train.py.lock": "", "other.py": "pass", "job.yaml": "what: {steps: 1, program: {file: train.py, environment: inline}}",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	for set, want := range map[string]bool{
		"what.steps=2": true, "what.program.file=" + dir + "/other.py": false,
		"what.program.project=" + dir: false, "what.program.environment=train.py.lock": false,
	} {
		_, notes, err := ReadJob(filepath.Join(dir, "job.yaml"), []string{set})
		if err != nil || strings.Contains(strings.Join(notes, ""), "train.py.lock is not used") != want {
			t.Errorf("%s: notes %q, %v; want the note: %v", set, notes, err, want)
		}
	}
}
