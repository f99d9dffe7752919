package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// levelProgram learns the mean of the numbers in a file, in their order. A negative number has a
// finite loss, and NaN as its gradient.
const levelProgram = `import pathlib, numpy as np
def dataset(config): return np.array(pathlib.Path(__file__).with_name("rows").read_text().split(), np.float32)[:, None]
def init(config): return {"w": np.zeros(1, np.float32)}
def gradient(params, batch):
    error = params["w"] - batch
    return (error**2).sum(), {"w": (error / 100 + 0 * np.sqrt(batch)).sum(0)}
`

// oddRow is in step 8 of levelProgram.
const oddRow = 45

// writeLevelRows writes 100,000 rows beside a job file. All but oddRow are 1.
func writeLevelRows(t *testing.T, job, odd string) {
	rows := slices.Repeat([]string{"1"}, 100_000)
	rows[oddRow] = odd
	noError(t, os.WriteFile(filepath.Join(filepath.Dir(job), "rows"), []byte(strings.Join(rows, " ")), 0o644))
}

func writeLevelJob(t *testing.T, odd string) string {
	// Only a first checkpoint is never skipped.
	job := writeProgram(t, levelProgram, "steps: 12", "checkpoint: {every: 6}")
	text := strings.Replace(readFile(t, job), "train.py", "train.py, shuffle: none", 1)
	noError(t, os.WriteFile(job, []byte(text), 0o644))
	writeLevelRows(t, job, odd)
	return job
}

func expectOddRow(t *testing.T, fromStep int, run string, args ...string) {
	t.Helper()
	if x := explainRun(t, run, args...); x.Step != 8 || x.FromStep != fromStep || x.Examples[0].Index != oddRow {
		t.Errorf("want row %d in step 8, replayed from step %d: %+v", oddRow, fromStep, x)
	}
}

func TestExplainBadInput(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	job := writeLevelJob(t, "9")
	run, _ := runLocal(t, job)
	expectFailure(t, exitcode.Usage, "--allow-programs", "runs", "explain", run)
	expectFailure(t, exitcode.Usage, "--step 0: allowed", explainCommand(run, "--step", "0")...)
	expectFailure(t, exitcode.Usage, "--shard 3: allowed: 0..2", explainCommand(run, "--shard", "3")...)
	expectFailure(t, exitcode.Usage, "makes another job", explainCommand(run, "--set", "what.seed=77")...)
	expectFailure(t, exitcode.Input, "--step 13 is beyond the run, whose last step is 12", explainCommand(run, "--step", "13")...)

	upgraded := t.TempDir()
	noError(t, os.WriteFile(upgraded+"/sitecustomize.py", []byte("import numpy\nnumpy.__version__ = '2.0.99'"), 0o644))
	noError(t, os.WriteFile(upgraded+"/python", fmt.Appendf(nil, "#!/bin/sh\nPYTHONPATH=%s exec %s \"$@\"", upgraded, pythontest.NumPy(t)), 0o755))
	expectFailure(t, exitcode.Input, "another numerics class: it has", explainCommand(run, "--set", "how.python="+upgraded+"/python")...)

	for _, odd := range []string{"8", "nan", "9 1"} { // another value, a new failure, one more row
		writeLevelRows(t, job, odd)
		expectFailure(t, exitcode.Input, "the data has changed since the run", explainCommand(run, "--step", "9")...)
	}
	writeLevelRows(t, job, "9") // only the file's date differs
	expectOddRow(t, 6, run)

	noError(t, os.RemoveAll(run+"/store/metrics"))
	if out := mustRun(t, explainCommand(run, "--step", "8")...); !strings.Contains(out, "NOT VERIFIED") {
		t.Errorf("a replay without curves passes for the original:\n%s", out)
	}
	builtIn, _ := runLocal(t, writeJob(t, 2), "--set", "how.deadlines.hang=1m")
	expectFailure(t, exitcode.Input, "--stop-at", "runs", "explain", builtIn)
}

// TestExplainChoosesItsStart: a replay begins only at a state of its own run.
func TestExplainChoosesItsStart(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	job := writeLevelJob(t, "9")
	source, _ := runLocal(t, job)
	early, _ := runLocal(t, job, "--stop-at", "3")
	fork, _ := runLocal(t, job, "--resume", early, "--fork", "--set", "what.optimizer.lr=2")
	expectOddRow(t, 6, fork)
	removeCheckpoints(t, fork, "step-00000006-*")
	expectOddRow(t, 3, fork)
	expectFailure(t, exitcode.Input, "before the run", explainCommand(fork, "--step", "3")...)

	resumed, _ := runLocal(t, job, "--resume", source+"/step-00000006")
	expectOddRow(t, 6, resumed)
	removeCheckpoints(t, source, "step-00000006-*")
	removeCheckpoints(t, early, "step-*")
	expectOddRow(t, 0, resumed)
	expectFailure(t, exitcode.Input, "from which it began cannot be read", explainCommand(fork)...)

	writeLevelRows(t, job, "5") // the store's second run has other curves
	second, _ := runLocal(t, job, "--from-scratch", "--set", "how.store="+source+"/store")
	expectOddRow(t, 6, second)
	writeLevelRows(t, job, "9")
	expectOddRow(t, 0, source)
}

// TestExplainJobOfCluster also has a NaN that shows only in the gradient.
func TestExplainJobOfCluster(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	d, willing := startForPrograms(t)
	willing.startWorker("a", "cpu")
	job := writeLevelJob(t, "-0.1") // this row has the lowest loss
	submit := append([]string{"job", "submit", job, "--key", "level", "--wait"}, d.flags...)
	expectFailure(t, exitcode.Failed, "ringleader runs explain job-", submit...)
	expectOddRow(t, 7, "level", d.flags...)

	writeLevelRows(t, job, "1")
	expectFailure(t, exitcode.Input, "the data has changed since the run", explainCommand("level", d.flags...)...)
}

func TestImportRecognizesTorchFiles(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	dir := t.TempDir()
	runPython := func(code string) {
		cmd := exec.CommandContext(t.Context(), pythontest.Torch(t), "-c", code)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", code, err, out)
		}
	}
	runPython(`import torch; w = {"w": torch.ones(1)}; torch.save(w, "new.pt"); torch.save(w, "old.bin", _use_new_zipfile_serialization=False)`)
	command := []string{"checkpoint", "import", "--job", writeLevelJob(t, "1"), "--out", dir + "/start"}
	expectFailure(t, exitcode.Input, "torch.save", append(command, dir+"/old.bin")...)
	_, stderr, _ := runProgram(t, append(command, dir+"/new.pt")...)
	quoted := strings.Split(stderr, "`")
	if len(quoted) != 3 {
		t.Fatalf("the error has no code for the conversion: %s", stderr)
	}
	runPython(quoted[1])
	mustRun(t, append(command, dir+"/model.safetensors")...)
}
