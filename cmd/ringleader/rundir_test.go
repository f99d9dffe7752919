package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

// TestRunAcceptsTheDirectoryOfAnEarlierRelease: the manual's pages have moved since 0.13.
func TestRunAcceptsTheDirectoryOfAnEarlierRelease(t *testing.T) {
	const head = `# A Ringleader job with the batches, the length and the validations of its trainer
# (docs/guides/trainer/trainers.md). docs/reference/job-file.md describes all fields.
`
	const body = "what: {program: {file: train.py, script: true}, shards: 1, examples_per_shard: 1, steps: 1}\n"
	for text, isAccepted := range map[string]bool{head + body: true, body: false} {
		var r runFlags
		r.local.Dir = t.TempDir()
		noError(t, os.WriteFile(filepath.Join(r.local.Dir, scriptJob), []byte(text), 0o644))
		if err := r.checkDir(t.Context(), job.Spec{}); (err == nil) != isAccepted {
			t.Errorf("%q: %v", text, err)
		}
	}
}
