package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestNoteAboutMask: each user has chosen every item, so the mask leaves no negative. A worker says
// so once in the progress and once in the report, unless the job drops the mask.
func TestNoteAboutMask(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	log, data, job := filepath.Join(dir, "log.csv"), filepath.Join(dir, "data"), filepath.Join(dir, "job.yaml")
	rows := []byte("user,time,item\n")
	for user := range 200 {
		for day := range 70 {
			rows = fmt.Appendf(rows, "u%d,%d,i%d\n", user, 1_700_000_000+day*86400, (user+day)%20)
		}
	}
	noError(t, os.WriteFile(log, rows, 0o644))
	mustRun(t, "data", "import", log, "--out", data)
	noError(t, os.WriteFile(job, []byte(mustRun(t, "job", "init", "--data", data)), 0o644))

	const field = "what.negatives.min_unmasked"
	for value, want := range map[string]int{"0": 1, "0.5": 0} {
		stdout, progress, err := runProgram(t, "local", job, "--dir", filepath.Join(dir, value), "--workers", "2", "--json",
			"--set", "what.steps=2", "--set", "what.model.preset=tiny", "--set", "how.deadlines.hang=1m", "--set", field+"="+value)
		if err != nil {
			t.Fatalf("%v\n%s", err, progress)
		}
		var report struct{ Notes []string }
		noError(t, json.Unmarshal([]byte(stdout), &report))
		for _, text := range []string{progress, strings.Join(report.Notes, "\n")} {
			if got := strings.Count(text, field); got != want {
				t.Errorf("%s=%s: %d notes about it, want %d:\n%s", field, value, got, want, text)
			}
		}
	}
}
