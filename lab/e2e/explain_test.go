package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

// explanation is the JSON of runs explain. A number is a float64, or a string such as "NaN".
type explanation struct {
	Step, Shard     int
	FromStep        int `json:"from_step"`
	Chosen, Ranking string
	Saved           string
	ForkCommand     string `json:"fork_command"`
	Verified        bool
	Norm            any `json:"gradient_norm"`

	Shards, Tensors, Examples []explained
}

// explained is a shard, a tensor or an example.
type explained struct {
	Name, Part string
	Index, Row int
	Loss       any
	Norm       any `json:"gradient_norm"`
}

// findRow returns the row of an example in testdata/spike.py.
func (e explained) findRow() int {
	first, _ := strconv.Atoi(e.Part)
	return first + e.Row + e.Index
}

func explainCommand(run string, args ...string) []string {
	return append([]string{"runs", "explain", run, "--allow-programs"}, args...)
}

// explainRun returns an explanation that agrees with the run's record.
func explainRun(t *testing.T, run string, args ...string) (x explanation) {
	t.Helper()
	// The test's other folders must not count as the program's temporary ones.
	out, stderr, err := runProgramWith(t, []string{"TMPDIR=" + t.TempDir()}, append(explainCommand(run, args...), "--json")...)
	if err != nil || json.Unmarshal([]byte(out), &x) != nil || !x.Verified || len(x.Examples) == 0 {
		t.Fatalf("runs explain %q: %v\n%s%.2000s", args, err, stderr, out)
	}
	return x
}

// stampFiles returns the time and the size of everything in some folders.
func stampFiles(t *testing.T, dirs ...string) map[string]string {
	stamps := map[string]string{}
	for _, dir := range dirs {
		noError(t, filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
			if err == nil {
				stamps[path] = fmt.Sprint(info.ModTime(), info.Size())
			}
			return err
		}))
	}
	return stamps
}

// spikeCommand returns the command that trains testdata/spike.py, and stores only its last state.
func spikeCommand(t *testing.T, kind, fault, run, out string, stopAt int) []string {
	flags := []string{
		"--dir", run, "--workers", "1", "--lanes", "1", "--set", "how.python=" + pythontest.Torch(t),
		"--set", "how.deadlines.hang=1m", "--set", "how.deadlines.assemble=3m",
		"--set", "how.checkpoint.every=0", "--set", fmt.Sprint("how.stop_at=", stopAt),
	}
	if kind == "script" {
		return slices.Concat([]string{"run", "--nproc", "2"}, flags, []string{"testdata/spike_script.py", fault, out})
	}
	file, err := filepath.Abs("testdata/spike.py")
	noError(t, err)
	job := filepath.Join(t.TempDir(), "job.yaml")
	text := fmt.Sprintf("what: {program: {file: %s, stream: %v, config: {stream: %[2]v, fault: %q}}, shards: 2, "+
		"examples_per_shard: 500, epochs: 1, optimizer: {lr: 0.01, schedule: constant, warmup: 0}}", file, kind == "stream", fault)
	noError(t, os.WriteFile(job, []byte(text), 0o644))
	return append([]string{"local", job}, flags...)
}

// TestExplainFindsTheRow: one bad row among 100,000 ranks first, and the replay writes nothing.
func TestExplainFindsTheRow(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	const badRow = 71234
	for _, name := range sample.Slice(t, 2, []string{"program/spike", "program/nan", "stream/spike", "stream/nan", "script/spike", "script/nan"}) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kind, fault, _ := strings.Cut(name, "/")
			run := filepath.Join(t.TempDir(), "run")
			out := t.TempDir()
			train := spikeCommand(t, kind, fault, run, out, 0)
			if fault == "nan" {
				expectFailure(t, exitcode.Failed, "ringleader runs explain "+run, train...)
			} else {
				mustRun(t, train...)
			}
			before := stampFiles(t, run, out)
			x := explainRun(t, run, "--save", t.TempDir()+"/before")
			first := x.Examples[0]
			t.Logf("step %d (%s): row %d has the loss %v, and the next %v", x.Step, x.Chosen, first.findRow(), first.Loss, x.Examples[1].Loss)
			if first.findRow() != badRow || x.Ranking != "exact" || (first.Loss == "NaN") != (fault == "nan") {
				t.Errorf("the ranking is %s, and begins with %+v; want row %d", x.Ranking, first, badRow)
			}
			if !maps.Equal(before, stampFiles(t, run, out)) {
				t.Error("the replay has changed the run or the script's files")
			}
			if fault == "spike" {
				compareWithAutograd(t, kind, run, out, x)
			}
		})
	}
}

// compareWithAutograd checks every loss and norm of a step. A second run provides the weights.
func compareWithAutograd(t *testing.T, kind, run, out string, x explanation) {
	stopped := filepath.Join(t.TempDir(), "run")
	mustRun(t, spikeCommand(t, kind, "spike", stopped, out, x.Step-1)...)
	if same, _ := filepath.Glob(filepath.Join(stopped, "store", filepath.Base(x.Saved))); len(same) != 1 {
		t.Errorf("%s is not the state of a run that stops before the step", x.Saved)
	}
	if kind == "stream" { // a fork would deal out the remaining parts anew
		resumed := filepath.Join(t.TempDir(), "run")
		mustRun(t, append(spikeCommand(t, kind, "spike", resumed, out, 0), "--resume", x.Saved)...)
		if digestOf(t, resumed) != digestOf(t, run) {
			t.Error("a job that resumes the saved state ends differently than the run")
		}
	}
	weights := filepath.Join(t.TempDir(), "model.safetensors")
	mustRun(t, "checkpoint", "export", stopped, "--out", weights)
	other := explainRun(t, run, "--shard", strconv.Itoa(1-x.Shard))
	got := map[string]any{}
	var rows [2][]int
	for _, each := range []explanation{x, other} {
		got[fmt.Sprint("loss ", each.Shard)] = x.Shards[each.Shard].Loss
		got[fmt.Sprint("norm ", each.Shard)] = x.Shards[each.Shard].Norm
		for _, e := range each.Examples {
			rows[each.Shard] = append(rows[each.Shard], e.findRow())
			got[fmt.Sprint("row ", e.findRow())] = e.Loss
		}
	}
	for _, tensor := range x.Tensors {
		got[strings.TrimPrefix(tensor.Name, "net.")] = tensor.Norm
	}
	listed, err := json.Marshal(rows)
	noError(t, err)
	judge := exec.CommandContext(t.Context(), pythontest.Torch(t), "testdata/spike.py", weights, string(listed))
	judge.Stderr = os.Stderr
	text, err := judge.Output()
	noError(t, err)
	var want map[string]float64
	noError(t, json.Unmarshal(text, &want))
	if len(want) != 1000+4+4 {
		t.Errorf("the judge has %d numbers; want those of 1000 rows, 2 shards and 4 tensors", len(want))
	}
	for name, value := range want {
		if number, ok := got[name].(float64); !ok || math.Abs(number-value) > 1e-5*(1+value) {
			t.Errorf("%s is %v, and autograd gives %v", name, got[name], value)
		}
	}
}

func removeCheckpoints(t *testing.T, run, pattern string) {
	dirs, err := filepath.Glob(filepath.Join(run, "store", pattern))
	noError(t, err)
	for _, dir := range dirs {
		noError(t, os.RemoveAll(dir))
	}
}

const coupledModel = `import torch
from torch import nn
def dataset(config): return torch.arange(60) % 7
def model(config): return nn.Sequential(nn.Embedding(7, 3, sparse=True), nn.BatchNorm1d(3), nn.Dropout(), nn.Linear(3, 2))
def optimizer(model, config): return torch.optim.SGD(model.parameters(), lr=0.1)
`

// TestExplainCoupledExamples: an example may have no loss of its own, and a table has a norm too.
func TestExplainCoupledExamples(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	for ranking, loss := range map[string]string{
		"approximate": "def loss(model, batch): return model(batch).square().sum()",
		"none":        "def encode(model, batch): return model(batch)\ndef joint_loss(model, z): return (z @ z.T).logsumexp(1).sum()",
	} {
		job := writeProgram(t, coupledModel+loss, "", "")
		text := "what: {program: {file: train.py, sparse: true}, optimizer: {name: program}, shards: 2, examples_per_shard: 5, steps: 6}\n" +
			"how: {deadlines: {hang: 1m, assemble: 3m}, python: " + pythontest.Torch(t) + "}"
		noError(t, os.WriteFile(job, []byte(text), 0o644))
		run, _ := runLocal(t, job)
		x := explainRun(t, run, "--step", "5")
		hasTable := slices.ContainsFunc(x.Tensors, func(e explained) bool { return e.Name == "0.weight" && e.Norm.(float64) > 0 })
		if x.Ranking != ranking || len(x.Examples) != 5 || !hasTable {
			t.Errorf("want the ranking %s of 5 examples, and the table's gradient: %+v", ranking, x)
		}
	}
}
