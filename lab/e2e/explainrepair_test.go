package e2e

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

// runForkCommand runs the command that runs explain has printed, and returns the fork's directory.
func runForkCommand(t *testing.T, x explanation) string {
	t.Helper()
	mustRun(t, strings.Fields(strings.ReplaceAll(x.ForkCommand, "'", ""))[1:]...)
	_, rest, _ := strings.Cut(x.ForkCommand, "--dir ")
	return strings.Fields(rest)[0]
}

func exportWeightsOf(t *testing.T, run string) string {
	file := filepath.Join(t.TempDir(), "model.safetensors")
	mustRun(t, "checkpoint", "export", run, "--out", file)
	return readTensors(t, file)
}

// TestExplainLeadsToTheRepair: the fork ends like a run that never had the bad row.
func TestExplainLeadsToTheRepair(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	job := writeLevelJob(t, "9")
	run, _ := runLocal(t, job)
	saved := filepath.Join(t.TempDir(), "before")
	x := explainRun(t, run, "--save", saved)
	expectFailure(t, exitcode.Input, "expected a new or empty directory", explainCommand(run, "--save", saved)...)
	expectFailure(t, exitcode.Input, "in the run's store", explainCommand(run, "--save", run+"/store/before")...)
	noError(t, os.RemoveAll(run))

	repaired := strings.Replace(levelProgram, "[:, None]", "[:, None].clip(0, 1)", 1)
	noError(t, os.WriteFile(filepath.Join(filepath.Dir(job), "train.py"), []byte(repaired), 0o644))
	clean, _ := runLocal(t, job)
	if exportWeightsOf(t, runForkCommand(t, x)) != exportWeightsOf(t, clean) {
		t.Errorf("%s ends with different weights than a run of the repaired program", x.ForkCommand)
	}
}

func TestExplainKeepsPretrainedModels(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	project := t.TempDir()
	script := project + "/train.py"
	source := readFile(t, "testdata/spike_huggingface.py")
	noError(t, os.WriteFile(script, []byte(source), 0o644))
	run := project + "/run"
	mustRun(t, "run", "--dir", run, "--nproc", "1", "--workers", "1", "--lanes", "1", "--set", "how.python="+pythontest.Torch(t),
		"--set", "how.checkpoint.every=0", "--set", "how.deadlines.hang=1m", script, project+"/out")
	before := stampFiles(t, project)
	x := explainRun(t, run, "--save", t.TempDir()+"/before")
	if x.Examples[0].Index != 123 || x.Ranking == "none" || x.Step-x.FromStep < 5 {
		t.Errorf("expected row 123, after a replay of the callback: %+v", x)
	}
	if !maps.Equal(before, stampFiles(t, project)) {
		t.Error("the replay has changed the project")
	}
	noError(t, os.WriteFile(script, []byte(strings.Replace(source, "300.0", "0.0", 1)), 0o644))
	after := explainRun(t, runForkCommand(t, x), "--step", strconv.Itoa(x.Step))
	if loss := after.Shards[0].Loss.(float64); loss > 1 {
		t.Errorf("the fork has the loss %v in step %d", loss, x.Step)
	}
}

// TestExplainRefusesNativeWrites uses a child program, which no patch of Python reaches.
func TestExplainRefusesNativeWrites(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	if err := sandbox.Check(); err != nil {
		t.Skip(err)
	}
	out := t.TempDir()
	file := out + "/model"
	job := writeLevelJob(t, "9")
	writer := fmt.Sprintf("import subprocess\nsubprocess.run('echo replay > %s', shell=True, check=True)\n", file)
	noError(t, os.WriteFile(filepath.Join(filepath.Dir(job), "train.py"), []byte(writer+levelProgram), 0o644))
	run, _ := runLocal(t, job)
	noError(t, os.WriteFile(file, []byte("final"), 0o644))
	for _, text := range []string{file, "--allow-write"} {
		expectFailure(t, exitcode.Input, text, explainCommand(run)...)
	}
	if got := readFile(t, file); got != "final" {
		t.Errorf("the replay has written %q", got)
	}
	expectFailure(t, exitcode.Usage, "expected an existing", explainCommand(run, "--allow-write", out+"/missing")...)
	expectOddRow(t, 6, run, "--allow-write", out)
	if got := readFile(t, file); got != "replay\n" {
		t.Errorf("with --allow-write, the file has %q", got)
	}
}

const classifierHead = `import torch
from torch import nn
x = torch.randn(4000, 4, generator=torch.Generator().manual_seed(1))
y = (x.sum(1) > 0).long()
def dataset(config): return torch.utils.data.TensorDataset(x, y)
def model(config): return nn.Sequential(nn.Linear(4, 16), nn.BatchNorm1d(16), nn.Linear(16, 2))
def optimizer(model, config): return torch.optim.SGD(model.parameters(), lr=0.5)
def entropy(z, y): return nn.functional.cross_entropy(z, y, reduction="sum")
`

// TestExplainRanksRowsThatSpoilTheirBatch: such a row's own loss is low, or does not exist.
func TestExplainRanksRowsThatSpoilTheirBatch(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	const (
		plain      = "def loss(model, batch): return entropy(model(batch[0]), batch[1])\n"
		joint      = "def encode(model, batch): return model(batch[0]), batch[1]\ndef joint_loss(model, z): return entropy(*z)\n"
		unreadable = "class Rows(torch.utils.data.TensorDataset):\n" +
			"    def __getitem__(self, i): return x[i] * (1 / (i != 3071)), y[i]\ndef dataset(config): return Rows(x, y)\n"
	)
	for _, c := range sample.Slice(t, 2, []struct{ name, code, ranking string }{
		{"one row", plain + "x[3071], y[3071] = 1000, 1", "approximate"},
		{"two rows", plain + "x[[3071, 3073]], y[[3071, 3073]] = 1000, 1", "approximate"},
		{"joint loss", joint + "x[3071] = torch.nan", "exact"},
		{"unreadable", plain + unreadable, "exact"},
	}) {
		t.Run(c.name, func(t *testing.T) {
			job := writeProgram(t, classifierHead+c.code, "", "")
			text := "what: {program: {file: train.py, shuffle: none}, optimizer: {name: program}, shards: 2, examples_per_shard: 50, steps: 32}\n" +
				"how: {deadlines: {hang: 1m, assemble: 3m}, python: " + pythontest.Torch(t) + "}"
			noError(t, os.WriteFile(job, []byte(text), 0o644))
			run := filepath.Join(t.TempDir(), "run")
			if _, stderr, err := runProgram(t, "local", job, "--dir", run, "--workers", "1", "--lanes", "1"); (err != nil) != (c.ranking == "exact") {
				t.Fatalf("the training ends with %v:\n%s", err, stderr)
			}
			x := explainRun(t, run, "--step", "31", "--save", t.TempDir())
			if x.Ranking != c.ranking || len(x.Examples) != 50 || !strings.Contains(c.code, strconv.Itoa(x.Examples[0].Index)) {
				t.Errorf("expected the ranking %s of 50 examples: %+v", c.ranking, x)
			}
		})
	}
}
