package e2e

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

// signallingProgram sends a signal to processes of its own run, as the file "order" beside it says.
// The order is no part of the job, so all runs have one digest. The loss is a mean, which gets a
// note.
const signallingProgram = `
import contextlib, json, os, pathlib, signal
import numpy as np

HERE = pathlib.Path(__file__).parent

def dataset(config):
    return np.random.default_rng(0).normal(size=(64, 4)).astype("f4")

def init(config):
    return {"w": np.ones(4, "f4")}

def obey(order):
    if not order["always"]:
        (HERE / "obeyed").touch(exist_ok=False)
    victims = [bytes(HERE / "run/cluster" / name) for name in order["victims"].split()]
    for file in list(pathlib.Path("/proc").glob("[0-9]*/cmdline")):
        with contextlib.suppress(OSError):
            if any(word in victims for word in file.read_bytes().split(b"\0")):
                os.kill(int(file.parent.name), signal.Signals[order["signal"]])

def gradient(params, batch, step):
    if (HERE / "run/cluster").exists():
        with contextlib.suppress(FileExistsError, FileNotFoundError):
            order = json.loads((HERE / "order").read_text())
            if step == order["step"]:
                obey(order)
    y = batch @ params["w"]
    return (y**2).mean() / 2, {"w": batch.T @ y / len(y)}, 1
`

// order is the file that signallingProgram obeys.
type order struct {
	Signal  string `json:"signal"`
	Victims string `json:"victims"`
	Step    int    `json:"step"`
	Always  bool   `json:"always"`
}

// prepareSignalling returns the arguments and the directory of a local run of signallingProgram.
func prepareSignalling(t *testing.T, o *order, flags ...string) (args []string, run string) {
	t.Helper()
	dir := t.TempDir()
	files := map[string]string{"p.py": signallingProgram, "job.yaml": fmt.Sprintf(`
what: {program: {file: p.py}, steps: 24, shards: 2, examples_per_shard: 8}
how: {python: %s, checkpoint: {every: 5}, deadlines: {hang: 20s, assemble: 2m, holder: 10m}}
`, pythontest.NumPy(t))}
	if o != nil {
		text, err := json.Marshal(o)
		noError(t, err)
		files["order"] = string(text)
	}
	for name, text := range files {
		noError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	run = filepath.Join(dir, "run")
	return append([]string{"local", filepath.Join(dir, "job.yaml"), "--dir", run, "--lanes", "1", "--json"}, flags...), run
}

// TestLocalSurvivesDeaths: signals from outside change no bit of a local run. No case may wait for
// how.deadlines.holder, which is longer than a command may take.
func TestLocalSurvivesDeaths(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	train := func(t *testing.T, o *order, flags ...string) (r report) {
		args, _ := prepareSignalling(t, o, flags...)
		noError(t, json.Unmarshal([]byte(mustRun(t, args...)), &r))
		return r
	}
	want := train(t, nil).StateDigest
	for name, c := range sample.Map(t, 3, map[string]struct {
		order
		flags  string
		deaths int // that name the signal
	}{
		"one of two workers":      {order{"SIGKILL", "worker-1", 12, false}, "--workers=2", 1},
		"the only worker":         {order{"SIGKILL", "worker-0", 12, false}, "--workers=1", 1},
		"before a checkpoint":     {order{"SIGKILL", "worker-0", 2, false}, "--workers=1", 1},
		"while the job is opened": {order{"SIGKILL", "worker-0", 0, false}, "--workers=1", 1},
		"the coordinator":         {order{"SIGKILL", "coordinator-0", 12, false}, "--workers=2", 1},
		"all processes":           {order{"SIGKILL", "coordinator-0 worker-0 worker-1", 2, false}, "--workers=2", 0},
		"a crash":                 {order{"SIGABRT", "worker-0", 12, false}, "--workers=1", 1},
		"a drain of the only one": {order{"SIGTERM", "worker-0", 12, false}, "--workers=1", 0},
		"after --fault kill":      {order{"SIGKILL", "worker-0", 12, false}, "--workers=2 --fault=kill:worker:1@7", 1},
	}) {
		t.Run(name, func(t *testing.T) {
			r := train(t, &c.order, strings.Fields(c.flags)...)
			if r.StateDigest != want || r.Steps != 24 {
				t.Errorf("state digest %s at step %d, want %s at step 24", r.StateDigest, r.Steps, want)
			}
			if deaths := strings.Join(r.Deaths, "\n"); strings.Count(deaths, c.Signal) < c.deaths {
				t.Errorf("deaths %q, want %d by %s", r.Deaths, c.deaths, c.Signal)
			}
		})
	}
}

// TestWorkerThatAlwaysDies: the run ends with the signal, and with a checkpoint to resume from.
func TestWorkerThatAlwaysDies(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	args, run := prepareSignalling(t, &order{"SIGKILL", "worker-0", 12, true}, "--stop-at", "10")
	mustRun(t, args...)
	out, stderr, err := runProgram(t, append(args, "--stop-at", "24", "--resume", run)...)
	var r report
	noError(t, json.Unmarshal([]byte(out), &r))
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 1 || len(r.Deaths) < 4 ||
		!strings.Contains(r.Error, "signal SIGKILL") || !strings.HasSuffix(r.Error, "store, at step 10") {
		t.Fatalf("%v, %+v\n%s\nwant exit code 1 after three restarts, the signal and the checkpoint", err, r, stderr)
	}
	if state := readFile(t, filepath.Join(run, "state")); state != "failed\n" || r.StateDigest != digestOf(t, run) {
		t.Errorf("state %q and digest %s, want failed and the digest of the checkpoint", state, r.StateDigest)
	}
}

// TestLocalLosesItsReader: the notes come before the first step, also with --json. When nothing
// reads standard error any more, the run ends as after SIGTERM.
func TestLocalLosesItsReader(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	args, run := prepareSignalling(t, nil, "--set", "what.steps=10000000", "--set", "how.checkpoint.every=0")
	noError(t, os.WriteFile(filepath.Join(run, "..", "p.py"), []byte(signallingProgram+"\ndef update(): pass\n"), 0o644))
	cmd := exec.CommandContext(t.Context(), program, args...)
	stderr, err := cmd.StderrPipe()
	noError(t, err)
	noError(t, cmd.Start())
	shown := ""
	for lines := bufio.NewScanner(stderr); lines.Scan() && !strings.Contains(lines.Text(), "  loss "); {
		shown += lines.Text() + "\n"
	}
	if !strings.HasPrefix(shown, "note: ") || !strings.Contains(shown, "does not call update") {
		t.Errorf("before the first loss, the run has shown\n%s\nwant the note about update first", shown)
	}
	noError(t, stderr.Close())
	err = cmd.Wait()
	if status := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signal() != syscall.SIGPIPE {
		t.Errorf("the command has ended with %v, want SIGPIPE", err)
	}
	if state := readFile(t, filepath.Join(run, "state")); state != "cancelled\n" {
		t.Errorf("state %q, want cancelled", state)
	}
	mustRun(t, "checkpoint", "verify", run)
	awaitNoProcess(t, run)
}

// TestOneRunInADirectory: a second run that resumes in the directory of a running one is refused,
// and the first one ends undisturbed.
func TestOneRunInADirectory(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	args, run := prepareSignalling(t, nil, "--workers=1")
	const second = `
def evaluate(params, config):
    import subprocess
    if (command := HERE / "second").exists():
        arguments = json.loads(command.read_text())
        command.unlink()
        (HERE / "refusal").write_bytes(subprocess.run(arguments, capture_output=True).stderr)
    return {"w": float(params["w"][0])}
`
	command, err := json.Marshal(append([]string{program}, append(args, "--resume", run)...))
	noError(t, err)
	for name, text := range map[string]string{"p.py": signallingProgram + second, "second": string(command)} {
		noError(t, os.WriteFile(filepath.Join(run, "..", name), []byte(text), 0o644))
	}
	mustRun(t, args...)
	if refusal := readFile(t, filepath.Join(run, "..", "refusal")); !strings.Contains(refusal, "another run is still using it") {
		t.Errorf("the second run says %q", refusal)
	}
}
