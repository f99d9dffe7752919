package e2e

import (
	"flag"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

var wholeExamples = flag.Bool("whole-examples", false, "train each program in examples/ to its end")

// TestWholeExamples trains each example with a data set of its own on 1, 2 and 3 workers.
func TestWholeExamples(t *testing.T) {
	if !*wholeExamples {
		t.Skip("takes a quarter of an hour; make test-examples runs it")
	}
	python := pythontest.Torch(t)
	limit = 15 * time.Minute // LoRA
	for _, name := range []string{"regression", "regression_jax", "digits", "lightning_digits", "transformers_digits", "resnet", "chars", "gpt", "gan", "timm_digits", "flax_digits", "lora"} {
		t.Run(name, func(t *testing.T) {
			want := digestOf(t, trainTwice(t, name+".yaml", python))
			workers, restarted := "3", "restart:worker:2@3"
			if name == "gan" { // it has only two shards
				workers, restarted = "2", "restart:worker:1@3"
			}
			dir, _ := runLocal(t, "../../examples/programs/"+name+".yaml", "--workers", workers,
				"--set", "how.python="+python, "--set", "how.checkpoint.every=10", "--set", "how.deadlines.hang=20s",
				"--fault", restarted, "--fault", "restart:workers@25")
			if got := digestOf(t, dir); got != want {
				t.Errorf("state digest %s on %s workers with a join and a resume, %s on 1 worker", got, workers, want)
			}
			t.Log("state digest", want)
		})
	}
}

// TestShortExamples trains a few steps of the examples that only TestWholeExamples has otherwise.
func TestShortExamples(t *testing.T) {
	t.Parallel()
	python := pythontest.Torch(t)
	for name, length := range sample.Map(t, 1, map[string]string{"chars": "what.steps=8", "gan": "what.steps=8", "regression_jax": "what.epochs=1"}) {
		t.Run(name, func(t *testing.T) { trainTwice(t, name+".yaml", python, length) })
	}
}

// loadResNet reads a checkpoint as docs/guides/trainer/programs.md says, and prints what the
// network has learned.
const loadResNet = `
import glob, runpy, sys
from safetensors.torch import load_file

program = runpy.run_path("../../examples/programs/resnet.py")
state = {}
for file in glob.glob(max(glob.glob(sys.argv[1] + "/step-*")) + "/model-*.safetensors"):
    state.update(load_file(file))
network = program["model"]({"width": 16})
network.load_state_dict(state)
accuracy = program["evaluate"](network.eval(), {})["accuracy"]
print(int(network[0][1].num_batches_tracked), "steps,", "learned" if accuracy > 0.8 else accuracy)
`

// TestBatchNormalization: running statistics have the same bits on any number of workers, and plain
// PyTorch classifies with those of a checkpoint.
func TestBatchNormalization(t *testing.T) {
	t.Parallel()
	python := pythontest.Torch(t)
	dir := trainTwice(t, "resnet.yaml", python, "what.epochs=4")
	out, err := exec.CommandContext(t.Context(), python, "-c", loadResNet, filepath.Join(dir, "store")).CombinedOutput()
	if want := "64 steps, learned"; err != nil || !strings.Contains(string(out), want) {
		t.Errorf("%v\n%s\nwant %s", err, out, want)
	}
}
