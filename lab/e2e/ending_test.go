package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

const programThatFailsLate = `import numpy as np
def dataset(config): return [np.float32([i, 1]) for i in range(64)]
def init(config): return {"w": np.zeros(2, np.float32)}
def check_batch(step):
    if step == 7: raise ValueError("bad " + "batch")
def gradient(params, batch, step):
    check_batch(step)
    return (batch @ params["w"]).sum(), {"w": batch.sum(0)}
def evaluate(params, config, step): return {"val_loss": 1.5 + abs(step - 4)}
`

// TestEndOfARun reads what a person sees after a success, and after a failure.
func TestEndOfARun(t *testing.T) {
	slowtest.Mark(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "job.yaml")
	noError(t, os.WriteFile(filepath.Join(dir, "train.py"), []byte(programThatFailsLate), 0o600))
	noError(t, os.WriteFile(file, []byte(`what: {program: {file: train.py}, steps: 10, shards: 2, examples_per_shard: 4}
how: {evaluate: {every: 2}, checkpoint: {every: 2, keep_best: 1, best: {min: val_loss}}}`), 0o600))
	command := []string{"local", file, "--dir", filepath.Join(dir, "run"), "--set", "how.python=" + pythontest.NumPy(t)}

	summary := mustRun(t, append(command, "--set", "how.stop_at=6")...)
	if !regexp.MustCompile(`(?m)^best +.*val_loss 1\.5 at step 4`).MatchString(summary) {
		t.Errorf("the summary lacks the best step:\n%s", summary)
	}
	out, history, err := runProgramWith(t, nil, command...)
	for _, text := range []string{"bad batch", "Traceback", "check_batch(step)", "ringleader job logs"} {
		if n := strings.Count(out+history, text); err == nil || n != 1 {
			t.Errorf("%v; %q appears %d times, expected once:\n%s%s", err, text, n, out, history)
		}
	}
}
