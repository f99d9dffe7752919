package e2e

import (
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// writeRecipe writes a job with the program of `ringleader chaos` and more code behind it.
func writeRecipe(t *testing.T, more string) (jobFile string) {
	t.Helper()
	source, err := os.ReadFile("../chaos/recipe.py")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	spec := "what: {program: {file: train.py}, optimizer: {name: program}, shards: 6, steps: 30}\n" +
		"how: {python: " + pythontest.NumPy(t) + ", checkpoint: {every: 10}, deadlines: {hang: 20s}}\n"
	for name, text := range map[string]string{"train.py": string(source) + more, "job.yaml": spec} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "job.yaml")
}

// TestOwnOptimizer: the state of a program survives a join, a kill of the updating process, a
// flipped bit and the loss of all workers. Its weights can be exported, imported and started from.
func TestOwnOptimizer(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	job := writeRecipe(t, "\ndef export(params, directory, step):\n    np.save(f'{directory}/outer-{step}', params['outer'])\n")
	alone, _ := runLocal(t, job)
	faulted, r := runLocal(t, job, "--workers", "2", "--fault", "join:worker@4", "--fault", "kill-update:worker:0@12",
		"--fault", "flip:worker:1@17", "--fault", "restart:workers@24")
	if a, b := digestOf(t, faulted), digestOf(t, alone); a != b || len(r.Generations) < 5 {
		t.Errorf("state digest %s after %d generations, %s without faults", a, len(r.Generations), b)
	}
	mustRun(t, "data", "audit", faulted)
	if page, _ := os.ReadFile(alone + "/report.html"); !strings.Contains(string(page), "train/absolute") ||
		strings.Contains(string(page), "class RMSProp:") || strings.Contains(string(page), "negatives") {
		t.Error("the page lacks the curve of the named sum, or has the program's text or fields of other models")
	}

	out := t.TempDir()
	mustRun(t, "checkpoint", "export", alone, "--dir", out+"/model", "--allow-programs")
	if _, err := os.Stat(out + "/model/outer-30.npy"); err != nil {
		t.Error(err)
	}
	last, _ := filepath.Glob(alone + "/store/step-00000030-*")
	if err := os.CopyFS(out+"/renamed", os.DirFS(last[0])); err != nil {
		t.Fatal(err)
	}
	mustRun(t, "checkpoint", "export", out+"/renamed", "--out", out+"/model.safetensors")
	mustRun(t, "checkpoint", "import", out+"/model.safetensors", "--job", job, "--out", out+"/start")
	var files []string
	for i, flags := range [][]string{{"--resume", out + "/start"}, {"--start-from", alone}} {
		dir, _ := runLocal(t, job, flags...)
		file := filepath.Join(out, strings.Repeat("x", i+1))
		mustRun(t, "checkpoint", "export", dir, "--out", file)
		files = append(files, readTensors(t, file))
	}
	if files[0] != files[1] || files[0] == readTensors(t, out+"/model.safetensors") {
		t.Error("an import and --start-from give different weights, or those of a run from nothing")
	}
}

// TestFailingUpdate: an update that raises or dies ends the job with its line, and the checkpoint
// before it stays.
func TestFailingUpdate(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	for failure, want := range map[string]string{
		"raise ValueError('half-way')": "in update: ValueError: half-way",
		"__import__('os').abort()":     "in update: signal 6",
	} {
		job := writeRecipe(t, "\nplain = RMSProp.update\ndef update(self, gradients, state, params):\n"+
			"    if state['steps'] == 25: "+failure+"\n    return plain(self, gradients, state, params)\nRMSProp.update = update\n")
		dir := t.TempDir()
		_, out, err := runProgram(t, "local", "--job", job, "--dir", dir, "--workers", "2")
		if err == nil || !strings.Contains(out, "step 26: train.py line ") || !strings.Contains(out, want) {
			t.Errorf("%v; want %q in\n%s", err, want, out)
		}
		mustRun(t, "checkpoint", "verify", dir)
	}
}

// TestGPTExample trains an example with optimizers of its own through a kill.
func TestGPTExample(t *testing.T) {
	t.Parallel()
	trainTwice(t, "gpt.yaml", pythontest.Torch(t), "what.steps=7")
}

const loadAdapter = `
import sys, torch
from peft import PeftModel
from safetensors.torch import load_file
from transformers import AutoModelForCausalLM

model = PeftModel.from_pretrained(AutoModelForCausalLM.from_pretrained("distilbert/distilgpt2"), sys.argv[1])
whole, loaded = load_file(sys.argv[2]), model.state_dict()
assert whole.keys() == loaded.keys(), whole.keys() ^ loaded.keys()
assert all(torch.equal(whole[name], t) for name, t in loaded.items())
assert any(t.any() for name, t in loaded.items() if "lora_B" in name)
`

// TestLoRA: the frozen model is stored once, and peft loads the exported adapters.
func TestLoRA(t *testing.T) {
	if !*wholeExamples {
		t.Skip("downloads a model; make test-examples runs it")
	}
	python, out := pythontest.Torch(t), t.TempDir()
	limit = 15 * time.Minute
	dir, _ := runLocal(t, "../../examples/programs/lora.yaml", "--workers", "2", "--fault", "kill:worker:1@2",
		"--set", "how.python="+python, "--set", "what.steps=6", "--set", "how.checkpoint.every=3")
	steps, _ := filepath.Glob(dir + "/store/step-*")
	for _, step := range steps {
		if size := sizeOfFolder(t, step); size > 4<<20 {
			t.Errorf("%s has %d bytes; want only adapters, their moments and small tensors", step, size)
		}
	}
	if size := sizeOfFolder(t, dir+"/store/constants"); len(steps) < 2 || size < 300e6 || size > 340e6 {
		t.Errorf("%d checkpoints share %d bytes; want 2 or more, and the 328 MB of the model", len(steps), size)
	}
	mustRun(t, "checkpoint", "verify", dir, "--all")
	mustRun(t, "checkpoint", "export", dir, "--dir", out+"/adapter", "--allow-programs")
	mustRun(t, "checkpoint", "export", dir, "--out", out+"/whole.safetensors")
	if text, err := exec.Command(python, "-c", loadAdapter, out+"/adapter", out+"/whole.safetensors").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, text)
	}
}

func sizeOfFolder(t *testing.T, dir string) (size int64) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			size += info.Size()
		}
	}
	return size
}

// readTensors returns an exported file without its header, which names the job.
func readTensors(t *testing.T, file string) string {
	t.Helper()
	content, err := os.ReadFile(file)
	noError(t, err)
	return string(content[8+binary.LittleEndian.Uint64(content):])
}
