package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
)

// compareWithPython runs a script with python and as a job, and compares their results. It returns
// the notes of the job.
func compareWithPython(t *testing.T, file, settings string) string {
	t.Helper()
	python, out := pythontest.Torch(t), t.TempDir()
	judge := exec.CommandContext(t.Context(), python, file, out, settings)
	judge.Env = append(os.Environ(), "CUDA_VISIBLE_DEVICES=")
	if text, err := judge.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, text)
	}
	r := newScriptRun(t, python, "--workers", "1")
	_, notes, err := runProgram(t, append(r.flags, file, r.out, settings)...)
	if err != nil {
		t.Fatalf("%v:\n%s", err, notes)
	}
	r.checkResult(t, readFile(t, filepath.Join(out, "result")))
	return notes
}

// TestScriptKeepsTheBestOfUnevenValidations: an epoch has 11 batches, and the best step is within
// one. With accumulation, Lightning validates in the middle of a step.
func TestScriptKeepsTheBestOfUnevenValidations(t *testing.T) {
	needAllScripts(t)
	for name, settings := range map[string]string{
		"a quarter":    `{"goal": 0.5, "val_check_interval": 0.25}`,
		"accumulation": `{"goal": 0.28, "val_check_interval": 3, "accumulate_grad_batches": 2}`,
		"other savers": `{"goal": 0.28, "val_check_interval": 3, "accumulate_grad_batches": 2, "others": true}`,
		"across epochs": `{"goal": 0.16, "val_check_interval": 4, "accumulate_grad_batches": 3, "others": true,
			"check_val_every_n_epoch": null}`,
	} {
		t.Run(name, func(t *testing.T) {
			notes := compareWithPython(t, "testdata/lightning_best.py", settings)
			if strings.Contains(notes, "ends of epochs") {
				t.Errorf("the job has a note about its best checkpoint:\n%s", notes)
			}
		})
	}
}

// TestScriptKeepsTheWeightsThatWereScored: hooks shrink the weights after each validation, and the
// checkpoints must not have that change.
func TestScriptKeepsTheWeightsThatWereScored(t *testing.T) {
	needAllScripts(t)
	for file, settings := range map[string]string{
		"lightning_best.py":    `{"goal": 0.7, "shrinks_in": "on_train_epoch_start on_train_end"}`,
		"transformers_best.py": `{"save_strategy": "epoch", "shrinks_in": "on_epoch_begin"}`,
	} {
		t.Run(file, func(t *testing.T) {
			if notes := compareWithPython(t, "testdata/"+file, settings); strings.Contains(notes, "other weights") {
				t.Errorf("the job has a note about its checkpoints:\n%s", notes)
			}
		})
	}
}

func TestScriptKeepsEachBestModel(t *testing.T) {
	needAllScripts(t)
	for name, settings := range map[string]string{
		"all":     `{"save_strategy": "best"}`,
		"a limit": `{"save_strategy": "best", "save_total_limit": 2}`,
	} {
		t.Run(name, func(t *testing.T) { compareWithPython(t, "testdata/transformers_best.py", settings) })
	}
}

// TestScriptWithinAutocast: the job objects only if the library's own training would cast more.
func TestScriptWithinAutocast(t *testing.T) {
	needAllScripts(t)
	const file = "testdata/lightning_autocast.py"
	compareWithPython(t, file, "bf16-mixed")
	r := newScriptRun(t, pythontest.Torch(t), "--workers", "1")
	if _, said, err := runProgram(t, append(r.flags, file, r.out, "32-true")...); err == nil || !strings.Contains(said, "objection outer-autocast") {
		t.Fatalf("%v, want an objection:\n%s", err, said)
	}
	mustRun(t, append(r.flags, "--set", "what.program.waive=[outer-autocast]", file, r.out, "32-true")...)
	r.checkResult(t, "torch.float32")
}

// TestDerivedJobFollowsTheTrainersDevices: without --nproc, only the Trainer has the number of
// processes by which a hook divides its batch size.
func TestDerivedJobFollowsTheTrainersDevices(t *testing.T) {
	needAllScripts(t)
	file := filepath.Join(t.TempDir(), "train.py")
	noError(t, os.WriteFile(file, []byte(`import torch
from lightning.pytorch import LightningModule, Trainer
from lightning.pytorch.strategies import ParallelStrategy

class Model(LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(1, 1)
    def train_dataloader(self):
        size = 6
        if isinstance(self.trainer.strategy, ParallelStrategy):
            size //= self.trainer.strategy.num_processes
        return torch.utils.data.DataLoader(torch.ones(48, 1), size)
    def training_step(self, batch):
        return self.layer(batch).square().mean()
    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.1)

Trainer(max_steps=2, devices=2, logger=False, enable_checkpointing=False, accelerator="cpu").fit(Model())
`), 0o644))
	job, stderr, err := runProgram(t, "job", "init", file, "--from-trainer", "--set", "how.python="+pythontest.Torch(t))
	if err != nil || !strings.Contains(job, "examples_per_shard: 3") {
		t.Errorf("%v\n%s%s", err, job, stderr)
	}
}
