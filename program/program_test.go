package program

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
	"github.com/ringleader-dev/ringleader/worker/training"
)

func mapWritable(file *os.File) ([]byte, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	return unix.Mmap(int(file.Fd()), 0, int(info.Size()), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
}

func TestGradient(t *testing.T) {
	p := open(t, optionsFor(pythontest.NumPy(t), regression))
	if len(p.Tensors) != 1 || p.Tensors[0].Name != "line.weight" || p.Examples != 10 || p.Evaluates || len(p.Gradient) != 16 || !strings.Contains(p.Versions, "numpy") {
		t.Errorf("description %+v", p.Description)
	}
	l, params, grad := openLane(t, p)
	params[0] = 1
	for range 2 { // gradients add up
		got, err := l.Gradient(t.Context(), 0, 0, []int{1, 2, 3}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if loss := math.Float64frombits(got.Loss); loss != 7 || got.Count != 3 {
			t.Errorf("loss %g of %d examples; want (1+4+9)/2 of 3", loss, got.Count)
		}
	}
	if grad[0] != -28 {
		t.Errorf("gradient %g; want twice -(1+4+9)", grad[0])
	}
}

// TestKilledProcesses: neither a dead lane nor a dead opener costs more than the shard.
func TestKilledProcesses(t *testing.T) {
	p := open(t, optionsFor(pythontest.NumPy(t), regression))
	l, _, grad := openLane(t, p)
	compute := func(want float32) {
		t.Helper()
		clear(grad)
		if _, err := l.Gradient(t.Context(), 0, 0, []int{1}, nil); err != nil {
			t.Fatal(err)
		}
		if grad[0] != want {
			t.Errorf("gradient %g; want %g", grad[0], want)
		}
	}
	compute(-1.5)
	executor := l.executor.(*forkedExecutor)
	executor.process.Kill(syscall.SIGKILL)
	compute(-1.5)
	p.opener.Kill(syscall.SIGKILL) // the lane dies with it
	// The lane refuses this request for as long as it lives.
	for errors.As(executor.process.Call(t.Context(), pyproc.HashRequest{}, nil, pyproc.CallOptions{}), new(*pyproc.Failure)) {
	}
	compute(-1.5)
}

// TestKilledWhileOpening: a worker that is killed while the program opens leaves no process.
func TestKilledWhileOpening(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	worker := exec.CommandContext(ctx, os.Args[0])
	worker.Env = append(os.Environ(), openUntilKilled+"="+pythontest.NumPy(t))
	output, err := worker.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := worker.Start(); err != nil {
		t.Fatal(err)
	}
	var pid int
	if _, err := fmt.Fscanln(output, &pid); err != nil {
		t.Fatal(err)
	}
	python, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(python)
	if err := worker.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	ended := 0
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		ended, err = unix.Poll([]unix.PollFd{{Fd: int32(python), Events: unix.POLLIN}}, 30_000)
	}
	if ended != 1 {
		t.Errorf("Python outlives its worker: %v", err)
	}
	_ = worker.Wait() // it was killed
}

// TestCancelledGradient: a gradient ends at once when its context ends.
func TestCancelledGradient(t *testing.T) {
	source := replaced(t, "    error = params", "    while params['line']['weight'] == 7: pass\n    error = params")
	p := open(t, optionsFor(pythontest.NumPy(t), source))
	l, params, _ := openLane(t, p)
	params[0] = 7
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := l.Gradient(ctx, 0, 0, []int{1}, nil); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("cancelled: %v", err)
	}
	params[0] = 1
	if _, err := l.Gradient(t.Context(), 0, 0, []int{1}, nil); err != nil {
		t.Errorf("the next gradient: %v", err)
	}
}

// TestFailingGradient: errors in the middle of a training name the line, and what to do.
func TestFailingGradient(t *testing.T) {
	slowtest.Mark(t)
	python := pythontest.NumPy(t)
	for name, c := range map[string]struct{ line, want string }{
		"raises":  {"raise ValueError('too\\nlarge')", "train.py line 11 in gradient: ValueError: too large"},
		"exits":   {"import sys; sys.exit('done')", "train.py line 11 in gradient: SystemExit: done; the program must not end its process"},
		"leaves":  {"import os; os._exit(3)", "train.py line 11 in gradient: exit status 3; the program must not end its process (3 attempts)"},
		"crashes": {"import ctypes; ctypes.string_at(0)", "train.py line 11 in gradient: signal 11: Segmentation fault (3 attempts)"},
		"hangs":   {"import time; time.sleep(100)", "train.py line 11 in gradient: the program has not computed for 200ms; end its wait, or raise how.deadlines.hang if it waits for data (3 attempts"},
		"memory":  {"np.zeros(1 << 50)", "train.py line 11 in gradient: MemoryError: Unable to allocate 8.00 PiB for an array with shape (1125899906842624,) and data type float64; lower what.examples_per_shard, or --lanes of the worker"},
		"killed":  {"import os; os.kill(os.getpid(), 9)", "train.py: signal 9: Killed; if the machine had no memory left, lower what.examples_per_shard, or --lanes of the worker (3 attempts"},
		"writes":  {"params['line']['weight'][0] = 1", "train.py line 11 in gradient: ValueError: assignment destination is read-only"},
	} {
		t.Run(name, func(t *testing.T) {
			o := optionsFor(python, replaced(t, "    error = params", "    if params['line']['weight'] == 7: "+c.line+"\n    error = params"))
			o.Hang = 200 * time.Millisecond
			p := open(t, o)
			l, params, _ := openLane(t, p)
			params[0] = 7
			_, err := l.Gradient(t.Context(), 4, 1, []int{1}, nil)
			if !errors.As(err, new(*Error)) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("\n got  %v\n want %s", err, c.want)
			}
		})
	}
}

// TestShardsAfterAFailure: a lane does not compute the later shards of a step that has failed.
func TestShardsAfterAFailure(t *testing.T) {
	o := optionsFor(pythontest.NumPy(t), replaced(t, "    error =", "    assert params['line']['weight'] != 7\n    error ="))
	p := open(t, o)
	l, params, _ := openLane(t, p)
	g := &gradients{source: &Source{program: p}, Lane: l}
	params[0] = 7
	_, first := g.Gradient(t.Context(), 0, 0, nil)
	params[0] = 1
	if _, err := g.Gradient(t.Context(), 0, 1, nil); first == nil || !errors.Is(err, first) {
		t.Errorf("the next shard: %v, want %v", err, first)
	}
	g.Reload()
	if _, err := g.Gradient(t.Context(), 0, 1, nil); err != nil {
		t.Errorf("the step again: %v", err)
	}
}

// TestKeysOfParameters: keys with dots, and keys that are numbers, reach gradient unchanged.
func TestKeysOfParameters(t *testing.T) {
	source, _, _ := strings.Cut(regression, "def init")
	source += `
def init(config):
    return {"head.bias": np.float32([1]), "layers": {0: np.float32([2])}}

def gradient(params, batch):
    return params["head.bias"][0] + params["layers"][0][0], params
`
	l, _, grad := openLane(t, open(t, optionsFor(pythontest.NumPy(t), source)))
	got, err := l.Gradient(t.Context(), 0, 0, []int{1}, nil)
	if loss := math.Float64frombits(got.Loss); err != nil || loss != 3 || !slices.Equal(grad, []float32{1, 2}) {
		t.Errorf("loss %g, gradient %v, %v; want 3 and [1 2]", loss, grad, err)
	}
}

// TestLikeAScript: a program parses its arguments, and imports the modules in its folder.
func TestLikeAScript(t *testing.T) {
	o := optionsFor(pythontest.NumPy(t), `
import argparse
argparse.ArgumentParser().parse_args()
from line import *
`)
	folder := t.TempDir()
	o.What.Program.File = filepath.Join(folder, "train.py")
	for name, text := range map[string]string{"line.py": regression, "numpy.py": "raise Exception"} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if p := open(t, o); p.Examples != 10 {
		t.Errorf("%d examples, want 10", p.Examples)
	}
}

// TestLateCounter: a global that begins to change after the inspection ends the job.
func TestLateCounter(t *testing.T) {
	source := replaced(t, "    error =", "    global calls\n    if len(batch) == 1: calls += 1\n    error =")
	l, _, _ := openLane(t, open(t, optionsFor(pythontest.NumPy(t), source+"calls, missing = 0, np.nan")))
	for range 2 {
		if _, err := l.Gradient(t.Context(), 0, 0, []int{1, 2}, nil); err != nil {
			t.Fatal(err)
		}
	}
	_, err := l.Gradient(t.Context(), 1, 0, []int{1}, nil)
	const want = "train.py line 10: gradient or the data set changes the global variable calls"
	if !training.IsJobError(asTrainingError(err)) || !strings.HasPrefix(err.Error(), want) ||
		!strings.HasSuffix(err.Error(), "give gradient a parameter named step") {
		t.Errorf("\n got  %v\n want %s, and the advice", err, want)
	}
}

func TestStepParameter(t *testing.T) {
	source := replaced(t, "batch):", "batch, step=0):\n    batch = batch * step")
	l, _, _ := openLane(t, open(t, optionsFor(pythontest.NumPy(t), source)))
	got, err := l.Gradient(t.Context(), 4, 1, []int{1}, nil)
	if loss := math.Float64frombits(got.Loss); err != nil || loss != 18 {
		t.Errorf("loss %g, %v; want (4/2 - 2*4)^2 / 2", loss, err)
	}
}

func TestEndlessLoop(t *testing.T) {
	o := optionsFor(pythontest.NumPy(t), replaced(t, "    error = params", "    while params['line']['weight'] == 7: pass\n    error = params"))
	o.Hang = time.Second
	p := open(t, o)
	if got := p.stepTimeout().Limit; got < 60*o.Hang || got < 100*p.inspection || p.inspection == 0 {
		t.Errorf("a shard may take %v after an inspection of %v", got, p.inspection)
	}
	l, params, _ := openLane(t, p)
	if _, err := l.Gradient(t.Context(), 3, 1, []int{1}, nil); err != nil {
		t.Fatal(err)
	}
	p.options.Hang = time.Second / 60 // the lane's process keeps its own
	p.longest.Store(0)
	params[0] = 7
	_, err := l.Gradient(t.Context(), 4, 1, []int{1}, nil)
	const want = "train.py line 11 in gradient: the program still computes after 1s; end its loop, or raise how.deadlines.hang"
	if !errors.As(err, new(*Error)) || err.Error() != want {
		t.Errorf("\n got  %v\n want %s", err, want)
	}
}

func TestEndlessOpening(t *testing.T) {
	for line, place := range map[string]string{"    return [np": "5 in dataset", "    error = params": "11 in gradient"} {
		t.Run(place, func(t *testing.T) {
			t.Parallel()
			// Python starts and imports NumPy without a limit, since that takes long on a busy
			// machine.
			o := optionsFor(pythontest.NumPy(t), regression)
			opener, err := startPython(&o)
			if err != nil {
				t.Fatal(err)
			}
			if err := (loader{opener, &o}).loadData(t.Context(), new(Description)); err != nil {
				t.Fatal(endProcessAfter(t.Context(), opener, err))
			}
			o.What.Program.Source, o.Assemble = replaced(t, line, "    while True: pass\n"+line), 6*time.Second/slowOpen
			_, _, err = loadProgram(t.Context(), opener, &o)
			want := "train.py line " + place + ": the program still computes after 6s; " +
				"end its loop, or raise how.deadlines.assemble"
			if err = endProcessAfter(t.Context(), opener, err); !errors.As(err, new(*Error)) || !strings.Contains(err.Error(), want) {
				t.Errorf("\n got  %v\n want %s", err, want)
			}
		})
	}
}

// TestOtherProgram: a worker with other data, files or libraries than those of the job is refused,
// and the others train without it.
func TestOtherProgram(t *testing.T) {
	o := optionsFor(pythontest.NumPy(t), regression)
	p := open(t, o)
	for _, c := range []struct {
		change func(w *job.What)
		want   string
	}{
		{func(*job.What) {}, ""},
		{func(w *job.What) { w.Program.Examples++ }, "train.py: dataset has 10 examples on this worker, and had 11 where the job was submitted; give all workers the same data"},
		{func(w *job.What) { w.DataDigest = "0123" }, "train.py: examples, first parameters or constants differ on this worker"},
		{func(w *job.What) { w.Program.Numerics = "python 3" }, "how.python: this worker computes other bits"},
		{func(w *job.What) { w.Program.Numerics, w.Mixed = "python 3", "allow" }, ""},
	} {
		submitted := o.What
		submitted.DataDigest, submitted.Program.Examples, submitted.Program.Numerics = p.Fingerprint, p.Examples, p.Numerics()
		c.change(&submitted)
		err := p.compare(t.Context(), &submitted)
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want) || training.IsJobError(err)) {
			t.Errorf("\n got  %v\n want %s", err, c.want)
		}
	}
}

// TestEvaluate: the numbers of evaluate are curves, and do not replace the curves of the steps.
func TestEvaluate(t *testing.T) {
	evaluate := "def evaluate(params, config):\n    return {'accuracy': params['line']['weight'][0], 'loss': 2}\n"
	s := &Source{program: open(t, optionsFor(pythontest.NumPy(t), regression+evaluate))}
	params := []checkpoints.Tensor{{Name: "line.weight", Shape: []int{1}, Data: []float32{.25}}}
	got, err := s.Evaluate(t.Context(), params)
	want := training.Evaluation{Text: "accuracy 0.25, loss 2", Score: .25, Figures: map[string]float64{"accuracy": .25, "evaluated loss": 2}}
	want.Metric.Name = "accuracy"
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v; want %+v", got, err, want)
	}
	params[0].Data[0] = float32(math.NaN())
	got, err = s.Evaluate(t.Context(), params)
	if err != nil || got.Text != "accuracy NaN, loss 2" || !math.IsNaN(got.Score) || len(got.Figures) != 1 {
		t.Errorf("%+v, %v; want no score, and only the curve of loss", got, err)
	}
}

// TestRefusedPrograms: a program that cannot be trained is refused before the first step.
func TestRefusedPrograms(t *testing.T) {
	openError := openErrors(t, pythontest.NumPy(t))
	for name, c := range map[string]struct{ line, by, want string }{
		"syntax":       {"def dataset(config):", "def dataset(config)", "train.py line 4: SyntaxError: expected ':'"},
		"no module":    {"import numpy as np", "import numpy as np, pandas_of_mine", "train.py line 2 in <module>: ModuleNotFoundError: No module named 'pandas_of_mine'; install the module for how.python on every worker"},
		"no function":  {"def dataset(config):", "def data(config):", "train.py has no function dataset; want dataset, model and loss, or dataset, init and gradient"},
		"no file":      {"    return [np", "    open('/no/text')\n    return [np", "train.py line 5 in dataset: FileNotFoundError: [Errno 2] No such file or directory: '/no/text'"},
		"no examples":  {`range(config["examples"])`, "range(0)", "train.py line 4: dataset returned no examples"},
		"a generator":  {`[np.float32(x) for x in range(config["examples"])]`, "iter([1])", "train.py line 4: dataset returned a list_iterator; want an object with len(data) and data[i]"},
		"float64":      {"np.float32([0.5])", "np.float64([0.5])", "train.py line 7: init returned line.weight as float64; want float32"},
		"other names":  {`{"line": {"weight": np.float32([(`, `{"line": {"bias": np.float32([(`, "train.py line 10: gradient returned gradients of line.bias; want line.weight"},
		"other shape":  {"np.float32([(error * batch).sum()])", "np.float32(0)", "train.py line 10: gradient returned line.weight with the shape (); want (1,)"},
		"counts calls": {"    error = params", "    global calls; calls = globals().get('calls', 0) + 1\n    error = params", "train.py line 10: gradient or the data set changes the global variable calls"},
		"has a memory": {"    error = params", "    init.calls = getattr(init, 'calls', 0) + 1; batch = batch + init.calls\n    error = params", "train.py line 10: gradient gives another gradient when it is called again with the same examples"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := openError(replaced(t, c.line, c.by)); !strings.Contains(got, c.want) {
				t.Errorf("\n got  %s\n want %s", got, c.want)
			}
		})
	}
}

func TestProgramsWithoutAProcess(t *testing.T) {
	for _, c := range []struct{ python, source, want string }{
		{"/no/python", regression, "how.python: fork/exec /no/python: no such file or directory; install Python there"},
		{pythontest.NumPy(t), "import os; os._exit(0)", "train.py line 1 in <module>: exit status 0; the program must not end its process"},
	} {
		if _, err := Open(t.Context(), optionsFor(c.python, c.source)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("\n got  %v\n want %s", err, c.want)
		}
	}
}

// TestProgramsThatMisbehave: printing, and processes that the program starts, do no harm.
func TestProgramsThatMisbehave(t *testing.T) {
	openError := openErrors(t, pythontest.NumPy(t))
	for _, c := range []struct{ before, line string }{
		{"    error =", "print('hello'); os.fork()"},
		{"    error =", "assert (os.wait()[1] if os.fork() else sys.exit(3)) == 3 << 8"},
		{"    error =", "assert (os.wait()[1] if os.fork() else 1 / 0) == 1 << 8"},
		{"    return [np", "os.fork() and os.wait()"},
	} {
		if got := openError(replaced(t, c.before, "    import os, sys; "+c.line+"\n"+c.before)); got != "no error" {
			t.Errorf("%s: %s", c.line, got)
		}
	}
}

func TestEnvironmentHasNoSecrets(t *testing.T) {
	got := strings.Join(environment([]string{"PATH=/bin", "AWS_SECRET_ACCESS_KEY=x", "RINGLEADER_TOKEN=x", "HF_TOKEN=x", "HF_HOME=/hub"}), " ")
	if strings.Contains(got, "=x") || !strings.Contains(got, "PATH=/bin HF_HOME=/hub") {
		t.Errorf("environment %s", got)
	}
}

// TestAnotherUser: a worker that is root runs programs as somebody else.
func TestAnotherUser(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can run programs as another user")
	}
	o := optionsFor(pythontest.NumPyFor(t, 65534), replaced(t, "import numpy as np", "import numpy as np, os\nassert os.getuid() == os.getgid() == 65534 and os.getgroups() == [65534], os.getgroups()"))
	o.User = "nobody"
	p, err := Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	l, _, _ := openLane(t, p)
	if _, err := l.Gradient(t.Context(), 0, 0, []int{1}, nil); err != nil {
		t.Error(err)
	}
}

// TestProgramIsToBlame: a shard that a machine cannot compute is given to others first. It ends the
// job when it has failed here again and again.
func TestProgramIsToBlame(t *testing.T) {
	s := &Source{}
	for i, c := range []struct {
		step    ringleader.Step
		toBlame bool
	}{{6, false}, {7, false}, {7, false}, {7, false}, {7, true}, {8, false}} {
		if err := s.explainFailure(&Error{Text: "exit status 1", Local: true}, c.step, 1); training.IsJobError(err) != c.toBlame {
			t.Errorf("failure %d, at step %d: %v is the job's error: %v, want %v", i, c.step, err, !c.toBlame, c.toBlame)
		}
	}
}

func TestFewerExamplesThanShards(t *testing.T) {
	o := optionsFor(pythontest.NumPy(t), regression)
	o.What.Shards, o.What.Program.Config = 8, `{"examples":2}`
	if p := open(t, o); p.Examples != 2 {
		t.Errorf("%d examples, want 2", p.Examples)
	}
}
