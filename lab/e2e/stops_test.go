package e2e

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	runner "github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

// lab/e2e/fates has the whole table of phases and events, on fake time. Here each phase meets a
// signal once, with real programs.

// halting waits at the point that $CI_HALT names, until the test closes the connection. Its metric
// is best from step 6 on, with a value that float32 cannot hold.
const halting = `
import os, socket
import numpy as np

def halt(point):
    where, _, port = os.environ.get("CI_HALT", "").rpartition(":")
    if point == where and "RINGLEADER_JOB_ID" in os.environ:
        connection = socket.create_connection(("127.0.0.1", int(port)))
        if point.startswith("data"):
            raise ConnectionResetError("away")
        connection.recv(1)

class Rows:
    def __len__(self):
        return 66

    def __getitem__(self, i):
        if os.path.exists(os.environ.get("CI_BEGUN", "")):  # the preflight reads examples too
            halt(f"data {i // 6}")
        return np.float32([i % 5])

def dataset(config):
    halt("dataset")
    return Rows()

def init(config):
    return {"w": np.zeros(1, np.float32)}

def gradient(params, batch, step):
    if step == 5 and "CI_BEGUN" in os.environ:
        open(os.environ["CI_BEGUN"], "w").close()
    halt(f"gradient {step}")
    return -(batch @ params["w"]).sum(), {"w": -batch.sum(0)}

class Descent:
    def init(self, params):
        return {"steps": np.zeros(1, np.float32)}

    def update(self, gradients, state, params):
        return {"w": -gradients["w"]}, {"steps": state["steps"] + 1}

def evaluate(params, config, step):
    halt(f"evaluate {step}")
    return {"hits": 0.7 - max(0, 6 - step) / 10}
`

const (
	stopsEarly = "steps: 11, validate: {every: 2}, stop: {max: hits, patience: 9}"
	inOrder    = "--set=what.program.shuffle=none"
)

// useOwnOptimizer writes a job of writeProgram again, with Descent as its program's optimizer.
func useOwnOptimizer(t *testing.T, job string) (own string) {
	own = filepath.Join(filepath.Dir(job), "own.yaml")
	source := readFile(t, filepath.Join(filepath.Dir(job), "train.py")) + "\ndef optimizer(config):\n    return Descent()\n"
	noError(t, os.WriteFile(filepath.Join(filepath.Dir(job), "own.py"), []byte(source), 0o644))
	text := strings.Replace(readFile(t, job), "train.py", "own.py", 1)
	noError(t, os.WriteFile(own, []byte(regexp.MustCompile(`\{name: sgd.*?}`).ReplaceAllString(text, "{name: program}")), 0o644))
	return own
}

// listSteps returns the steps of the checkpoints in the directory of a run.
func listSteps(t *testing.T, run string) (steps []int) {
	t.Helper()
	dirs, err := filepath.Glob(filepath.Join(run, "store", "step-*", "manifest.json"))
	noError(t, err)
	for _, dir := range dirs {
		var step int
		_, err := fmt.Sscanf(filepath.Base(filepath.Dir(dir)), "step-%d-", &step)
		noError(t, err)
		steps = append(steps, step)
	}
	return steps
}

func wantBest(t *testing.T, run string, step int, flags ...string) {
	t.Helper()
	shown := mustRun(t, append([]string{"checkpoint", "show", run + "/step-best"}, flags...)...)
	if !strings.Contains(shown, fmt.Sprintf("step-%08d-", step)) {
		t.Errorf("want the best checkpoint of %s at step %d:\n%s", run, step, shown)
	}
}

// TestSignalInEachPhase: a signal to `local` costs no completed step, and a resume ends with the
// digest and the best step of an undisturbed run.
func TestSignalInEachPhase(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	job := writeProgram(t, halting, stopsEarly, "checkpoint: {every: 4, keep: 1}")
	own := useOwnOptimizer(t, job)
	want := map[string]string{}
	for _, file := range []string{job, own} {
		_, r := runLocal(t, file, inOrder)
		want[file] = r.StateDigest
	}
	for name, c := range sample.Map(t, 3, map[string]struct {
		file, point, flags string
		signal             syscall.Signal // default: SIGTERM
		goesOn             bool           // the program ends its wait after the signal
		stored             int
	}{
		"loading":                   {file: job, point: "dataset"},
		"a step":                    {file: own, point: "gradient 7", goesOn: true, stored: 7},
		"waiting for data":          {file: job, point: "data 7", stored: 7},
		"a validation":              {file: own, point: "evaluate 6", flags: "--workers=2", stored: 6},
		"the last evaluation":       {file: job, point: "evaluate 11", stored: 11},
		"the last evaluation, KILL": {file: own, point: "evaluate 11", signal: syscall.SIGKILL, stored: 11},
		"storing a checkpoint":      {file: job, point: "evaluate 8", flags: "--fault=fail:store@7:2s", stored: 8},
		"a join":                    {file: own, point: "gradient 7", flags: "--fault=join:worker@7", goesOn: true, stored: 7},
	}) {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			noError(t, err)
			defer listener.Close()
			run := filepath.Join(t.TempDir(), "run")
			cmd := exec.Command(program, append([]string{"local", c.file, inOrder, "--dir", run, "--lanes=1"}, strings.Fields(c.flags)...)...)
			cmd.Env = append(os.Environ(), "CI_BEGUN="+run+".begun", fmt.Sprintf("CI_HALT=%s:%d", c.point, listener.Addr().(*net.TCPAddr).Port))
			local := (&daemons{T: t}).startCommand(cmd)
			go func() { <-local.done; listener.Close() }()
			conn, err := listener.Accept()
			noError(t, err)
			defer conn.Close()
			if noError(t, cmd.Process.Signal(cmp.Or(c.signal, syscall.SIGTERM))); c.goesOn {
				conn.Close()
				listener.Close()
			}
			local.waitExit()
			state := map[bool]string{true: "failed\n", false: "cancelled\n"}[c.signal == syscall.SIGKILL]
			noError(t, runner.Poll(t.Context(), limit, "the state "+state, func(context.Context) (bool, error) {
				return readFile(t, filepath.Join(run, "state")) == state, nil
			}))
			if c.stored == 0 {
				return
			} else if steps := listSteps(t, run); len(steps) == 0 || slices.Max(steps) < c.stored {
				t.Fatalf("the steps %v are stored; want %d", steps, c.stored)
			}
			rest, r := runLocal(t, c.file, inOrder, "--resume", run)
			if wantBest(t, rest, 6); r.StateDigest != want[c.file] {
				t.Errorf("state digest %s, undisturbed %s", r.StateDigest, want[c.file])
			}
		})
	}
}

// TestResumeInheritsTheBest: however a run is cut into jobs, the last one has the best checkpoint
// of the whole run in its own store, and no more checkpoints than it should keep.
func TestResumeInheritsTheBest(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	for name, job := range map[string]string{
		"what.stop": writeProgram(t, halting, stopsEarly, "checkpoint: {every: 2, keep: 1}"),
		"keep_best": writeProgram(t, halting, "steps: 11, validate: {every: 2}", "checkpoint: {every: 2, keep: 1, keep_best: 1, best: {max: hits}}"),
	} {
		t.Run(name, func(t *testing.T) {
			first, _ := runLocal(t, job, "--stop-at", "7")
			mustRun(t, "local", job, "--dir", first, "--resume", first, "--stop-at", "8")
			second, r := runLocal(t, job, "--resume", first, "--stop-at", "9")
			noError(t, os.RemoveAll(first))
			if wantBest(t, second, 6); !slices.Equal(listSteps(t, second), []int{6, 9}) {
				t.Errorf("the steps %v are stored; want the best and the last", listSteps(t, second))
			}

			d, willing := startForPrograms(t)
			willing.startWorker("a", "cpu")
			cmd := exec.Command(program, slices.Concat([]string{"job", "submit", job, "--wait", "--key", "rest", "--open-on-worker",
				"--resume", "run/" + filepath.Base(r.Checkpoint)}, d.flags)...)
			cmd.Dir = filepath.Dir(second)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			noError(t, os.RemoveAll(second))
			j := d.showJob("rest")
			if j.Best == nil || j.Best.Step != 6 || *j.Best.Value != 0.7 || j.BestEvaluation.Step != 6 {
				t.Errorf("best %+v, of all evaluations %+v; want 0.7 at step 6", j.Best, j.BestEvaluation)
			}
			wantBest(t, "rest", 6, d.flags...)
			wantBest(t, j.Store(), 6)
		})
	}
}

// TestStopAtChangesNoBest: step 3 has the highest score, and only --stop-at evaluates it.
func TestStopAtChangesNoBest(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	const scored = "\ndef evaluate(params, config, step):\n    return {'hits': {2: 5, 3: 9}.get(step, 1)}\n"
	job := writeProgram(t, halting+scored, "steps: 6, validate: {every: 2}", "checkpoint: {keep: 1, keep_best: 1, best: {max: hits}}")
	first, _ := runLocal(t, job, "--stop-at", "3")
	second, _ := runLocal(t, job, "--resume", first)
	wantBest(t, second, 2)
}

// TestContractOfEvaluate has what evaluate may do, and what becomes of the job.
func TestContractOfEvaluate(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	const (
		validates = "steps: 4, validate: {every: 2}, stop: {max: hits, patience: 9}"
		begin     = "import pathlib, time\nCALLS = pathlib.Path(__file__).with_name('calls')\ndef evaluate(params, config, step, is_main):\n    "
	)
	for name, c := range map[string]struct {
		body, what, how, flags string
		fails                  bool
		told, calls            string
		stored                 []int
	}{
		"it waits for longer than a shard may": {
			body: "time.sleep(1.5 * is_main); return {'hits': 1}", what: "steps: 1", flags: "--set=how.deadlines.hang=2s", told: "step 1: hits 1",
		},
		"it waits beyond its deadline": {
			body: "time.sleep(600)", what: validates, flags: "--set=how.deadlines.evaluate=1s", fails: true, told: "raise how.deadlines.evaluate", stored: []int{2},
		},
		"its server is away at the last step": {
			body: "CALLS.open('a').write('x')\n    if len(CALLS.read_text()) < 3: raise ConnectionResetError('away')\n    return {'hits': 1}",
			what: "steps: 1", how: "evaluate: {required: true}", told: "is tried again", calls: "xxx",
		},
		"one member of a gang logs": {
			body: "if is_main: CALLS.open('a').write(str(step))\n    return {'hits': 1}", what: validates, flags: "--workers=3", calls: "24",
		},
		"a lone worker finds chance, and logs once": {
			body: "if is_main: CALLS.open('a').write(str(step))\n    return {'hits': np.random.default_rng().random()}",
			what: validates, told: "evaluate does not repeat itself", calls: "24",
		},
		"the last validation is one like the others": {
			body: "return {'hits': np.nan if step == 4 else 1}", what: validates, flags: "--workers=2",
			fails: true, told: "validation at step 4: train.py: evaluate returns NaN", stored: []int{2, 4},
		},
		"it lacks the metric": {
			body: "return {'hits': 1}", what: "steps: 1, validate: {every: 9}", how: "checkpoint: {best: {max: hit}}, evaluate: {required: true}",
			fails: true, told: "want hit, by which the job decides", stored: []int{1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			job := writeProgram(t, halting+begin+c.body, c.what, c.how)
			run := filepath.Join(t.TempDir(), "run")
			out, told, err := runProgram(t, append([]string{"local", job, "--dir", run, "--lanes=1"}, strings.Fields(c.flags)...)...)
			if (err != nil) != c.fails || !strings.Contains(out+told, c.told) {
				t.Errorf("%v; want %q in\n%s%s", err, c.told, out, told)
			}
			if calls, _ := os.ReadFile(filepath.Join(filepath.Dir(job), "calls")); string(calls) != c.calls {
				t.Errorf("calls %q; want %q", calls, c.calls)
			}
			if got := listSteps(t, run); c.stored != nil && !slices.Equal(got, c.stored) {
				t.Errorf("the steps %v are stored; want %v", got, c.stored)
			}
		})
	}
}

// TestNaNInTheOptimizer: the last checkpoint without it stays, although the weights are finite.
func TestNaNInTheOptimizer(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	source := strings.Replace(halting, `state["steps"] + 1}`, `np.where(state["steps"] < 4, state["steps"] + 1, np.float32("nan"))}`, 1)
	job := writeProgram(t, source, "steps: 9, validate: {every: 2}", "checkpoint: {every: 2, keep: 1, keep_best: 1, best: {min: hits}}")
	job = useOwnOptimizer(t, job)
	run := filepath.Join(t.TempDir(), "run")
	out, told, err := runProgram(t, "local", job, "--dir", run)
	if err != nil || strings.Count(out+told, "has a NaN in the optimizer's state") != 1 || !slices.Equal(listSteps(t, run), []int{2, 4, 9}) {
		t.Errorf("%v; the steps %v are stored; want one note, and the best step, the last without a NaN and the last\n%s%s", err, listSteps(t, run), out, told)
	}
}
