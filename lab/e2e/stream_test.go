package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestStreamThroughFaults: 8 parts of 30 examples make a pass of 15 steps, and the parameters count
// how often each example was trained. After each pass all counts must be the number of passes.
func TestStreamThroughFaults(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	source, err := os.ReadFile("../../program/testdata/stream.py")
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct{ optimizer, waivers string }{
		"built-in": {"{name: sgd, lr: 1, momentum: 0, schedule: constant, warmup: 0, clip: 0}", "unused-optimizer"},
		"own":      {"{name: program}", ""},
	} {
		t.Run(name, func(t *testing.T) {
			job := filepath.Join(t.TempDir(), "job.yaml")
			spec := "what: {program: {file: train.py, stream: true, shuffle_block: 11, waive: [" + c.waivers + "]}, optimizer: " + c.optimizer +
				", shards: 4, examples_per_shard: 4, steps: 45}\nhow: {python: " + pythontest.NumPy(t) +
				", checkpoint: {every: 5}, verify: {every: 4}, deadlines: {hang: 20s}}\n"
			for path, text := range map[string]string{job: spec, filepath.Dir(job) + "/train.py": string(source) + "SIZES = [30] * 8\n"} {
				if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			half, _ := runLocal(t, job, "--lanes", "1", "--stop-at", "19")
			rest, _ := runLocal(t, job, "--lanes", "3", "--resume", half)
			faulted, r := runLocal(t, job, "--workers", "2", "--fault", "join:worker@3", "--fault", "kill:worker:0@12",
				"--fault", "join:worker@18", "--fault", "kill:worker:1@27", "--fault", "restart:workers@38")
			if a, b := digestOf(t, faulted), digestOf(t, rest); a != b || len(r.Generations) < 5 {
				t.Errorf("state digest %s after %d generations, %s after a resume", a, len(r.Generations), b)
			}
			fork, _ := runLocal(t, job, "--resume", half, "--fork", "--set", "what.steps=60")
			// A gang may skip any checkpoint but its last. The digest covers the step of each
			// example, so the earlier passes of the run with faults are those of these runs.
			first, _ := runLocal(t, job, "--workers", "2", "--stop-at", "15")
			second, _ := runLocal(t, job, "--workers", "2", "--resume", half, "--stop-at", "30")
			for step, run := range map[int]string{15: first, 30: second, 45: faulted, 60: fork} {
				counts, passes := loadParameter(t, run, step, "counts"), float32(step/15)
				if lo, hi := -16*slices.Max(counts), -16*slices.Min(counts); len(counts) != 240 || lo != passes || hi != passes {
					t.Errorf("step %d: %d examples were trained %g to %g times, want %g", step, len(counts), lo, hi, passes)
				}
			}
			_, out, err := runProgram(t, "local", "--job", job, "--dir", t.TempDir(), "--resume", half, "--fork", "--set", "what.shards=2")
			if err == nil || !strings.Contains(out, "(changed: what.shards)") {
				t.Errorf("a fork with other shards: %v\n%s", err, out)
			}
		})
	}
}

// loadParameter returns a parameter of a local run's checkpoint at a step.
func loadParameter(t *testing.T, run string, step int, name string) []float32 {
	t.Helper()
	found, _ := filepath.Glob(fmt.Sprintf("%s/store/step-%08d-*", run, step))
	if len(found) != 1 {
		t.Fatalf("checkpoints at step %d: %q", step, found)
	}
	store, err := file.Open(run + "/store")
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	st, _, err := checkpoints.Load(t.Context(), store, filepath.Base(found[0]))
	if err != nil {
		t.Fatal(err)
	}
	return st.Params[slices.IndexFunc(st.Params, func(p checkpoints.Tensor) bool { return p.Name == name })].Data
}

// TestClicksExample trains the example with Parquet files and sparse tables, through a kill.
func TestClicksExample(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	python, log := pythontest.Torch(t), t.TempDir()
	if out, err := exec.CommandContext(t.Context(), python, "../../examples/programs/clicks.py", log).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	train := func(flags ...string) (digest, out string) {
		dir := t.TempDir()
		out = mustRun(t, append([]string{"local", "--job", "../../examples/programs/clicks.yaml", "--dir", dir,
			"--set", "how.python=" + python, "--set", "how.deadlines.hang=20s", "--set", "how.deadlines.assemble=2m", "--stop-at", "40",
			"--set", "what.program.config.folder=" + log, "--set", "what.program.config.rows=50000"}, flags...)...)
		return digestOf(t, dir), out
	}
	faulted, _ := train("--workers", "2", "--fault", "kill:worker:1@13")
	alone, out := train()
	if faulted != alone || !regexp.MustCompile(`auc 0\.[78]`).MatchString(out) {
		t.Errorf("state digest %s with a kill, %s without; want one, and an AUC above 0.7 in\n%s", faulted, alone, out)
	}
}
