package e2e

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// compareWithTorch trains regression.py with torch.optim, on all examples in each step. It prints
// whether the runs in its arguments have the same parameters.
const compareWithTorch = `
import glob, runpy, sys
import numpy, torch
from safetensors.numpy import load_file

program, config = runpy.run_path("../../examples/programs/regression.py"), {"inputs": 16, "width": 64}
batch = [numpy.stack(column) for column in zip(*program["dataset"](config))]
makers = (lambda g: torch.optim.SGD(g, lr=0.05, momentum=0.9, nesterov=True), lambda g: torch.optim.AdamW(g, lr=0.05))
for run, make in zip(sys.argv[1:], makers, strict=True):
    arrays = program["init"](config)
    tensors = {name: torch.from_numpy(a) for name, a in arrays.items()}
    optimizer = make([
        {"params": [tensors["first"]], "lr": 0.01, "weight_decay": 0.02},
        {"params": [tensors["last"]], "weight_decay": 0.1},
    ])
    schedule = torch.optim.lr_scheduler.LinearLR(optimizer, 1, 0, 20)
    for _ in range(20):
        for name, g in program["gradient"](arrays, batch)[1].items():
            tensors[name].grad = torch.from_numpy(g / len(batch[0]))
        torch.nn.utils.clip_grad_norm_(tensors.values(), 1)
        optimizer.step()
        schedule.step()
    ours = load_file(glob.glob(max(glob.glob(run + "/store/step-*")) + "/model-*.safetensors")[0])
    far = max(abs(ours[name] - a).max() for name, a in arrays.items())
    print("same" if far < 1e-4 else far)
`

// TestOptimizersOfTorch: optimizers with groups and a linear schedule follow those of PyTorch.
func TestOptimizersOfTorch(t *testing.T) {
	t.Parallel()
	python := pythontest.Torch(t)
	train := func(set ...string) string {
		args := flagsOfExample(python)
		for _, s := range slices.Concat(set, []string{
			"epochs=20", "examples_per_shard=250",
			"optimizer.lr=0.05", "optimizer.weight_decay=0.02", "optimizer.schedule=linear", "optimizer.warmup=0",
			"optimizer.groups=[{params: fir*, lr: 0.01}, {params: last, weight_decay: 0.1}]",
		}) {
			args = append(args, "--set", "what."+s)
		}
		dir, _ := runLocal(t, "../../examples/programs/regression.yaml", args...)
		return dir
	}
	sgd := train("optimizer.name=sgd", "optimizer.momentum=0.9", "optimizer.nesterov=true")
	out, err := exec.CommandContext(t.Context(), python, "-c", compareWithTorch, sgd, train()).CombinedOutput()
	if err != nil || !strings.HasSuffix(string(out), "same\nsame\n") {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestLion: an optimizer with one moment keeps the promise, and another optimizer does not take
// over its moment.
func TestLion(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	python := pythontest.NumPy(t)
	dir := trainTwice(t, "regression.yaml", python, "what.epochs=1", "what.optimizer.name=lion")
	for want, args := range map[string][]string{
		`it has the moments of "lion", and what.optimizer.name is adamw`: {"--resume", dir, "--fork"},
		`"head", which matches no trained parameter`:                     {"--set", "what.optimizer.groups=[{params: head, lr: 0}]"},
	} {
		_, stderr, err := runProgram(t, append([]string{
			"local", "--job", "../../examples/programs/regression.yaml", "--set", "how.python=" + python,
			"--dir", filepath.Join(t.TempDir(), "run"),
		}, args...)...)
		if err == nil || !strings.Contains(stderr, want) {
			t.Errorf("%v\n%s\nwant %s", err, stderr, want)
		}
	}
}
