package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// killedWhileReloading kills the first process that loads it after training has begun.
const killedWhileReloading = `
import os, signal
import numpy as np

def mark(name):
    try:
        os.mkdir(os.path.join(os.environ["MARKS"], name))
    except FileExistsError:
        return False
    return True

def dataset(config):
    if os.path.exists(os.path.join(os.environ["MARKS"], "trained")) and mark("killed"):
        os.kill(os.getpid(), signal.SIGKILL)
    return np.ones((24, 1), np.float32)

def init(config):
    return {"w": np.zeros(1, np.float32)}

def gradient(params, batch):
    if params["w"][0] == 3:
        mark("trained")
    return -(batch @ params["w"]).sum(), {"w": -batch.sum(0)}
`

// TestKilledWhileReloading damages the state of both workers before the first checkpoint, so that
// they load the program again for its initial weights. The job must survive one killed attempt, and
// must fail instead of waiting if every attempt is killed.
func TestKilledWhileReloading(t *testing.T) {
	slowtest.Mark(t)
	job := writeProgram(t, killedWhileReloading, "steps: 12", "checkpoint: {every: 100}")
	_, calm := runLocalWith(t, []string{"MARKS=" + t.TempDir()}, job, "--workers", "1")
	marks, faults := t.TempDir(), []string{"--workers=2", "--fault=flip:worker:0@6", "--fault=flip:worker:1@6"}
	_, got := runLocalWith(t, []string{"MARKS=" + marks}, job, faults...)
	if _, err := os.Stat(filepath.Join(marks, "killed")); err != nil {
		t.Errorf("no process was killed: %v", err)
	}
	if got.StateDigest != calm.StateDigest {
		t.Errorf("digest %s, undisturbed %s", got.StateDigest, calm.StateDigest)
	}

	job = writeProgram(t, strings.Replace(killedWhileReloading, ` and mark("killed")`, "", 1), "steps: 12", "checkpoint: {every: 100}")
	_, told, err := runProgramWith(t, []string{"MARKS=" + t.TempDir()}, append([]string{"local", job, "--dir", t.TempDir()}, faults...)...)
	if err == nil || !strings.Contains(told, "initialise parameters: open the program again") {
		t.Errorf("got %v, want the failure of the job:\n%s", err, told)
	}
}
