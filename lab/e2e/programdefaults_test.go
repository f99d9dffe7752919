package e2e

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

// descent has the gradient 1 for each weight, times what scale says.
const descent = `import numpy as np
scale = np.ones(256, "f4")
def dataset(config): return np.arange(8, dtype="f4")
def init(config): return {"w": np.zeros(256, "f4")}
def gradient(p, batch): return batch.sum(), {"w": scale * len(batch)}
def evaluate(p, config): return {"last": float(p["w"][-1])}
`

const ownOptimizer = `
class Descent:
    def init(self, p): return {}
    def update(self, g, state, p): return {"w": -0.25 * g["w"]}, state
def optimizer(config): return Descent()
`

// writeDescent writes a job of 4 steps that names neither its optimizer nor its reduction, and
// returns the command that trains it.
func writeDescent(t *testing.T, more string) []string {
	dir := t.TempDir()
	noError(t, os.WriteFile(filepath.Join(dir, "train.py"), []byte(descent+more), 0o644))
	noError(t, os.WriteFile(filepath.Join(dir, "job.yaml"), []byte("what: {program: {file: train.py}, shards: 2, examples_per_shard: 2, steps: 4}\n"+
		"how: {deadlines: {hang: 1m}, python: "+pythontest.NumPy(t)+"}"), 0o644))
	return []string{"local", filepath.Join(dir, "job.yaml"), "--lanes", "1", "--dir", filepath.Join(dir, "run")}
}

func expectSuccess(t *testing.T, want string, args ...string) {
	t.Helper()
	if stdout, stderr, err := runProgram(t, args...); err != nil || !strings.Contains(stdout+stderr, want) {
		t.Errorf("%q: %v, expected success and %q:\n%s%s", args, err, want, stdout, stderr)
	}
}

func TestProgramsOptimizerIsTheDefault(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	train := writeDescent(t, ownOptimizer)
	expectSuccess(t, "", append(train, "--stop-at", "2")...)
	expectSuccess(t, "last -1", train...) // 4 steps of 0.25

	// A run that has begun with the built-in optimizer keeps it, and needs a waiver.
	train = writeDescent(t, ownOptimizer)
	named, waiver := []string{"--set", "what.optimizer.name=adamw"}, []string{"--set", "what.program.waive=[unused-optimizer]"}
	expectFailure(t, exitcode.Input, "what.program.waive=[unused-optimizer]", slices.Concat(train, named)...)
	expectSuccess(t, "", slices.Concat(train, named, waiver, []string{"--stop-at", "2"})...)
	expectFailure(t, exitcode.Input, "objection unused-optimizer", train...)
	expectSuccess(t, "last -0.00", slices.Concat(train, waiver)...)
}

func TestReductionKeepsASmallGradient(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	// A warm-up of 0 steps and a constant rate let Adam move each weight by 0.001 a step.
	const small = "scale[np.arange(256) % 16 != 0] = 1e-6\nscale[::16] = 100\n"
	adam := []string{"--set", "what.optimizer={name: adam, eps: 1e-12, warmup: 0, schedule: constant, clip: 0}"}
	train := slices.Concat(writeDescent(t, small), adam)
	expectFailure(t, exitcode.Input, "objection rounded-gradient", append(train, "--set", "what.reduction=exact32")...)
	expectSuccess(t, "last -0.004", train...)

	// exact64 would overflow.
	expectFailure(t, exitcode.Input, "objection rounded-gradient", writeDescent(t, small+"scale *= 1000")...)
}

// readTexts returns the .txt files below a folder.
func readTexts(t *testing.T, folder string) map[string]string {
	texts := map[string]string{}
	noError(t, fs.WalkDir(os.DirFS(folder), ".", func(name string, _ fs.DirEntry, err error) error {
		if filepath.Ext(name) == ".txt" {
			texts[name] = readFile(t, filepath.Join(folder, name))
		}
		return err
	}))
	return texts
}

// TestScriptLeavesTheFilesThatPythonDoes: each checkpoint has the same name and weight, and each
// file of a hook the same lines, also if the training stops and goes on in new processes.
func TestScriptLeavesTheFilesThatPythonDoes(t *testing.T) {
	slowtest.Mark(t)
	needAllScripts(t)
	for _, library := range []string{"lightning", "transformers"} {
		t.Run(library, func(t *testing.T) {
			python, plain := pythontest.Torch(t), t.TempDir()
			if out, err := exec.CommandContext(t.Context(), python, "testdata/saving_script.py", library, plain).CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			r := newScriptRun(t, python)
			mustRun(t, append(r.flags, "--set", "how.stop_at=7", "testdata/saving_script.py", library, r.out)...)
			noError(t, errors.Join(os.RemoveAll(r.out), os.Mkdir(r.out, 0o755)))
			mustRun(t, append(r.flags, "testdata/saving_script.py", library, r.out)...)
			if got, want := readTexts(t, r.out), readTexts(t, plain); len(want) < 10 || !maps.Equal(got, want) {
				t.Errorf("the run has left %q\nand python %q", got, want)
			}
		})
	}
}

// TestScriptKeepsItsStateAtAnObjection: the hook first runs in step 2, and a waiver loses no step.
func TestScriptKeepsItsStateAtAnObjection(t *testing.T) {
	slowtest.Mark(t)
	sample.Mark(t)
	script := filepath.Join(t.TempDir(), "train.py")
	noError(t, os.WriteFile(script, []byte(`import lightning, torch
class Net(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.level = torch.nn.Parameter(torch.zeros(()))
    def training_step(self, x):
        return (self.level - x).square().mean()
    def on_train_epoch_end(self):
        self.trainer.save_checkpoint("epoch.ckpt")
    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.05)
net = Net()
trainer = lightning.Trainer(max_epochs=3, logger=False, enable_checkpointing=False, accelerator="cpu")
trainer.fit(net, torch.utils.data.DataLoader(torch.ones(8), 4))
print(f"level {net.level.item():.4f}")
`), 0o644))
	r := newScriptRun(t, pythontest.Torch(t))
	_, said, err := runProgram(t, append(r.flags, script)...)
	if err == nil || !containsAll(said, []string{"what.program.waive=[hook-checkpoint]", "the state at step 2 is kept"}) {
		t.Fatalf("%v\n%s", err, said)
	}
	expectSuccess(t, "level "+levelAfter(6), append(r.flags, "--set", "what.program.waive=[hook-checkpoint]", script)...)
}

// TestScriptOnCPUsIsNotPortable: the machine has a GPU, so the script first starts as for that.
func TestScriptOnCPUsIsNotPortable(t *testing.T) {
	slowtest.Mark(t)
	needAllScripts(t)
	r := newScriptRun(t, pythontest.Torch(t))
	_, said, err := runProgramWith(t, []string{"CUDA_VISIBLE_DEVICES=0"}, append(r.flags, "testdata/saving_script.py", "lightning", r.out)...)
	if err != nil || strings.Contains(readFile(t, filepath.Join(r.dir, "job.yaml")), "portable") {
		t.Errorf("%v; want a job without what.program.host:\n%s", err, said)
	}
}
