package e2e

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// lateInput reads an input that neither its examples nor its first gradient reveal.
const lateInput = `
import os, numpy as np
def dataset(config): return np.arange(8)
def init(config): return {"w": np.zeros(1, np.float32)}
def gradient(params, batch):
    miss = params["w"] - (float(os.environ["TARGET"]) if params["w"][0] else 1)
    return float(miss[0] ** 2), {"w": miss}, 1
def evaluate(params, config, step): return {"miss": abs(step - 4)}
`

// TestSecondRunInAStore: a finished program trains again in a new directory, and the names of its
// store never pass off an earlier run's model as the latest one.
func TestSecondRunInAStore(t *testing.T) {
	slowtest.Mark(t)
	file := writeProgram(t, lateInput, "steps: 8", "evaluate: {every: 4}, checkpoint: {every: 4, keep_best: 1, best: {min: miss}}")
	store := t.TempDir()
	for _, target := range []string{"5", "-5", "-1"} {
		t.Setenv("TARGET", target)
		alone, _ := runLocal(t, file)
		runLocal(t, file, "--set=how.store="+store)
		for _, name := range []string{"", "/step-best"} {
			if got, want := digestOf(t, store+name), digestOf(t, alone+name); got != want {
				t.Errorf("target %s: the store%s has the digest %s, want %s", target, name, got, want)
			}
		}
	}
	runLocal(t, file, "--set=how.store="+store, "--from-scratch", "--stop-at=3")
	if _, said, err := runProgram(t, "checkpoint", "digest", store); err != nil || !strings.Contains(said, "the latest run has step-00000003") {
		t.Errorf("%v; want a warning about the shorter run:\n%s", err, said)
	}
}

// TestFinishedJobReportsItsLoss: a cluster makes no step for a finished run, and yet has its loss.
func TestFinishedJobReportsItsLoss(t *testing.T) {
	slowtest.Mark(t)
	file, store := writeJob(t, 3), "--set=how.store="+t.TempDir()
	_, want := runLocal(t, file, store)
	d := startCoordinator(t)
	d.startWorker("w", "cpu")
	mustRun(t, append([]string{"job", "submit", file, store, "--key=again", "--wait"}, d.flags...)...)
	var j struct{ Progress struct{ Loss float64 } }
	noError(t, json.Unmarshal([]byte(mustRun(t, append([]string{"job", "show", "again", "--json"}, d.flags...)...)), &j))
	if first := d.showJob("again").Generations[0].FirstStep; first != 3 || j.Progress.Loss != want.FinalLoss {
		t.Errorf("the job starts at step %d and has the loss %v; want 3 and %v", first, j.Progress.Loss, want.FinalLoss)
	}
}
