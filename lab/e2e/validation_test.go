package e2e

import (
	"encoding/json"
	"fmt"
	"math"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// overfitting lets its weight rise by 1 in each step, past the 9 that the validation wants.
const overfitting = `
import os, socket
import numpy as np

def dataset(config):
    return np.ones((24, 1), np.float32)

def init(config):
    return {"w": np.zeros(1, np.float32)}

def gradient(params, batch):
    return -(batch @ params["w"]).sum(), {"w": -batch.sum(0)}

def evaluate(params, config, step):
    if step == 12 and "TELL" in os.environ:
        socket.create_connection(("127.0.0.1", int(os.environ["TELL"]))).recv(1)
    return {"distance": abs(params["w"][0] - 9), "weight": params["w"][0]}
`

// writeProgram writes a program with NumPy and its job, which has further fields of what and how.
func writeProgram(t *testing.T, source, what, how string) (jobFile string) {
	t.Helper()
	dir := t.TempDir()
	spec := "what: {program: {file: train.py}, optimizer: {name: sgd, lr: 1, momentum: 0, schedule: constant, warmup: 0, clip: 0}, " +
		"shards: 3, examples_per_shard: 2, " + what + "}\n" +
		"how: {python: " + pythontest.NumPy(t) + ", deadlines: {hang: 1m, assemble: 2m}, " + how + "}\n"
	noError(t, os.WriteFile(dir+"/train.py", []byte(source), 0o644))
	noError(t, os.WriteFile(dir+"/job.yaml", []byte(spec), 0o644))
	return dir + "/job.yaml"
}

// startForPrograms starts a coordinator. The workers of willing run programs.
func startForPrograms(t *testing.T, flags ...string) (d, willing *daemons) {
	d = startCoordinator(t, append(flags, "--stores", t.TempDir())...)
	who, err := user.Current() // who can read the interpreter
	noError(t, err)
	return d, &daemons{t, d.dir, append(d.flags[:4:4], "--allow-programs", "--program-user", who.Username, "--lanes", "1")}
}

func (d *daemons) showJob(key string) (j api.Job) {
	d.Helper()
	noError(d.T, json.Unmarshal([]byte(mustRun(d.T, append([]string{"job", "show", key, "--json"}, d.flags...)...)), &j))
	return j
}

// TestEarlyStop: a job stops where a plain loop does, alone and in a gang that loses a member in
// the middle of a validation. It keeps its best checkpoint, which commands and HTTP can name.
func TestEarlyStop(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	var last, best int64
	for lowest, waited := math.Inf(1), 0; waited < 3; {
		last, waited = last+4, waited+1
		if distance := math.Abs(float64(last - 9)); distance < lowest {
			best, lowest, waited = last, distance, 0
		}
	}
	job := writeProgram(t, overfitting, "steps: 100, validate: {every: epoch}, stop: {min: distance, patience: 3}", "checkpoint: {every: 6, keep: 1}")
	half, _ := runLocal(t, job, "--stop-at", "14")
	alone, r := runLocal(t, job, "--resume", half)
	if _, again := runLocal(t, job, "--resume", alone); r.Steps != last || again.StateDigest != r.StateDigest {
		t.Errorf("the job ends at step %d with %s, and resumed with %s; want step %d", r.Steps, r.StateDigest, again.StateDigest, last)
	}
	if _, fork := runLocal(t, job, "--resume", half+"/step-best", "--fork", "--set", "what.stop.patience=1"); fork.Steps != best+4 {
		t.Errorf("a fork of the best checkpoint ends at step %d; want %d", fork.Steps, best+4)
	}
	if _, fork := runLocal(t, job, "--resume", alone, "--fork", "--set", "what.stop.patience=2"); fork.Steps != last+8 {
		t.Errorf("a fork of the last checkpoint ends at step %d; want %d, with a new patience", fork.Steps, last+8)
	}

	site := findFreeAddress(t)
	d, willing := startForPrograms(t, "--http", site)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	defer listener.Close()
	victim := willing.startWorker("a", "cpu", fmt.Sprint("TELL=", listener.Addr().(*net.TCPAddr).Port))
	willing.startWorker("b", "cpu")
	willing.startWorker("c", "cpu")
	killed := make(chan error, 1)
	go func() {
		conn, err := listener.Accept()
		if err == nil {
			defer conn.Close()
			err = victim.cmd.Process.Kill()
			<-victim.done
		}
		killed <- err
	}()
	ada := d.newMember("ada", site, "--role", "submitter")
	_, err = ada.byCommand(attempt{file: job, key: "gang"}, "--wait")
	listener.Close()
	noError(t, err)
	noError(t, <-killed)
	j := d.showJob("gang")
	if n := len(j.Checkpoints); n != 2 || j.Checkpoints[0].Step != best || j.Best.Step != best || j.Checkpoints[1].StateDigest != r.StateDigest {
		t.Fatalf("checkpoints %+v; want the steps %d and %d, with the digest %s", j.Checkpoints, best, last, r.StateDigest)
	}
	if len(j.Generations[0].Members) != 3 || j.ReasonDetail.Cause != "stopped" || !strings.Contains(j.Reason, "distance has not improved since step 8") {
		t.Errorf("generations %+v, reason %q", j.Generations, j.Reason)
	}
	for _, run := range []string{"gang", j.Store()} { // the curves may have a gap
		if shown := mustRun(t, append([]string{"runs", "compare", run}, ada.flags...)...); !strings.Contains(shown, "distance 1.0000 at 8") {
			t.Errorf("the comparison of %s lacks the best validation:\n%s", run, shown)
		}
		if shown := mustRun(t, append([]string{"checkpoint", "digest", run + "/step-best"}, ada.flags...)...); !strings.Contains(shown, j.Best.StateDigest) {
			t.Errorf("the best checkpoint of %s has the digest %s; want %s", run, shown, j.Best.StateDigest)
		}
	}
	id, err := ada.byHTTP(attempt{file: job, resume: "gang/step-best", fork: true, set: []string{"what.stop.patience=1"}})
	noError(t, ada.awaitSuccess(id, err))
	if fork := d.showJob(id); fork.Generations[0].FirstStep != best {
		t.Errorf("a fork over HTTP has the generations %+v; want a beginning at step %d", fork.Generations, best)
	}
}

// TestBadValidation: the job fails with the cause, and keeps its state.
func TestBadValidation(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	for result, want := range map[string]string{
		`{"distance": np.nan}`:                "returns NaN as distance",
		`{"loss": 1}`:                         "returns loss; want distance",
		`1 / 0`:                               "ZeroDivisionError",
		`{"distance": 1, "pid": os.getpid()}`: "other bits on rank 1",
	} {
		job := writeProgram(t, overfitting+"def evaluate(params, config): return "+result, "steps: 9, validate: {every: 3}, stop: {min: distance, patience: 1}", "")
		dir := filepath.Join(t.TempDir(), "run")
		_, told, err := runProgram(t, "local", job, "--dir", dir, "--workers", "2")
		for _, part := range []string{"validation at step 3: ", want, "the state at step 3 is kept"} {
			if err == nil || !strings.Contains(told, part) {
				t.Errorf("%s: %v; want %q in\n%s", result, err, part, told)
			}
		}
	}
}

// TestBestAndFailedEvaluations: all views have the best of all evaluations, and a last one that has
// failed. No guess of a direction deletes a checkpoint.
func TestBestAndFailedEvaluations(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	d, willing := startForPrograms(t)
	willing.startWorker("a", "cpu")
	// No validation is skipped, unlike other evaluations.
	job := writeProgram(t, overfitting+`
def evaluate(params, config, step, outputs):
    (outputs / "step.txt").write_text(str(step))
    return {"cross_entropy": {2: 3, 4: 1, 6: 4, 8: 2}[step]}`, "steps: 9, validate: {every: 2}", "checkpoint: {every: 2, keep: 1}, evaluate: {required: false}")
	run := func(args ...string) (string, error) {
		stdout, stderr, err := runProgram(t, append(args, d.flags...)...)
		return stdout + stderr, err
	}
	want := func(text string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !strings.Contains(text, part) {
				t.Errorf("want %q in\n%s", part, text)
			}
		}
	}
	told, err := run("job", "submit", job, "--wait", "--key", "s", "--sweep", "what.seed=1", "--set", "how.checkpoint.best.min=cross_entropy")
	noError(t, err)
	want(told, "lowest cross_entropy 1 at step 4, which has no checkpoint", "the last evaluation has failed: train.py line",
		"the best evaluation has no checkpoint", "the last evaluation has failed: job-")
	told, err = run("job", "outputs", "s:seed=1")
	noError(t, err)
	want(told, "all outputs are of earlier steps", "KeyError")
	trained := filepath.Join(t.TempDir(), "run")
	mustRun(t, "local", job, "--dir", trained)
	for _, command := range [][]string{{"job", "outputs", trained}, {"runs", "compare", trained}, {"runs", "compare", "s:seed=1"}} {
		told, err = run(command...)
		noError(t, err)
		want(told, "has trained 9 steps, and its last evaluation is of step 8")
	}
	stored, _ := filepath.Glob(filepath.Join(trained, "store", "step-00000009-*"))
	mustRun(t, "checkpoint", "digest", filepath.Join(trained, filepath.Base(stored[0])))

	set := []string{"--wait", "--key", "both", "--set", "how.checkpoint.keep_best=1", "--set", "how.evaluate.required=true"}
	for _, retry := range []string{"--retry=false", "--retry"} {
		if told, err = run(slices.Concat([]string{"job", "submit", job, retry}, set)...); err == nil {
			t.Errorf("%s: a job succeeds without the evaluation that it requires", retry)
		}
		want(told, "step 9 is stored, but its evaluation has failed")
	}
	var steps []int64
	for _, c := range d.showJob("both").Checkpoints {
		steps = append(steps, c.Step)
	}
	if !slices.Equal(steps, []int64{4, 6, 9}) {
		t.Errorf("checkpoints of the steps %v; want the lowest value, the highest and the last step", steps)
	}
	told, _ = run("checkpoint", "digest", "both/step-best")
	want(told, "neither how.checkpoint.best nor what.stop")
}

// TestForkInOrderedData: a fork that would skip or repeat examples objects. With a waiver, the
// history names them.
func TestForkInOrderedData(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	job, order := writeProgram(t, overfitting, "steps: 2", ""), "--set=what.program.shuffle=none"
	source, _ := runLocal(t, job, order, "--stop-at", "1")
	for size, want := range map[string]string{"4": "skips the examples 6 to 11", "1": "repeats the examples 3 to 5"} {
		fork := []string{"local", job, order, "--dir", t.TempDir(), "--resume", source, "--fork", "--set", "what.examples_per_shard=" + size}
		expectFailure(t, exitcode.Input, "the source has stopped before example 6", fork...)
		_, told, err := runProgram(t, append(fork, "--set=what.program.waive=[fork-epochs]")...)
		if err != nil || !strings.Contains(told, want) {
			t.Errorf("%v; want %q in\n%s", err, want, told)
		}
	}
}
