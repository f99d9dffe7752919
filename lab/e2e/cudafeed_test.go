package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/synth"
)

// This file trains the job of `job init --device cuda` at its real size, on an emulated GPU whose
// work only takes time: see worker/device/cuda/emulation/timing.h.

// timedStep is the emulation's report of one step of one worker.
type timedStep struct{ shards, seconds, busy, longestIdle, waits, uploaded, uploadedIdle, memory float64 }

// timedSteps are those of one worker.
type timedSteps []timedStep

func writeFeedData(t testing.TB, users, items int) string {
	dir := filepath.Join(t.TempDir(), "data")
	o := synth.Options{Users: users, Items: items, Actions: 800, Topics: 16, Dim: 256, Days: 180, Holdout: -1, Seed: 1}
	if _, err := synth.Write(dir, o); err != nil {
		t.Fatal(err)
	}
	return dir
}

// timedJob is a run in which the kernels of a shard take shardMS milliseconds.
type timedJob struct {
	binary, data                    string
	workers, shards, steps, shardMS int
}

func (j timedJob) run(t testing.TB) (steps timedSteps) {
	dir := t.TempDir()
	defer os.RemoveAll(dir) // its checkpoints are large
	text, err := exec.CommandContext(t.Context(), j.binary, "job", "init", "--device", "cuda").Output()
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "job.yaml"), text, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	settings := []string{
		"what.data=" + j.data, fmt.Sprint("what.shards=", j.shards), fmt.Sprint("what.steps=", j.steps),
		fmt.Sprint("how.workers.min=", j.workers), "how.checkpoint.every=0",
		"how.deadlines.hang=2m", "how.deadlines.assemble=5m", "how.deadlines.store=5m",
	}
	local := []string{"local", "--job", "job.yaml", "--dir", "run", "--workers", fmt.Sprint(j.workers)}
	cmd := exec.CommandContext(t.Context(), j.binary, append(local, setFlags(settings)...)...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), fmt.Sprintf("RINGLEADER_EMULATION=shard=%d,memory=80000", j.shardMS))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	logs, _ := filepath.Glob(filepath.Join(dir, "run", "logs", "*")) // the pattern is valid
	for _, file := range logs {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if steps = parseTimedSteps(string(text)); len(steps) >= j.steps {
			if !strings.Contains(string(text), "summed in one pass") {
				t.Errorf("want sums in one pass:\n%s", text)
			}
			return steps
		}
	}
	t.Fatalf("no worker's log has %d steps:\n%s", j.steps, out)
	return nil
}

func parseTimedSteps(log string) (steps timedSteps) {
	for line := range strings.Lines(log) {
		var s timedStep
		if _, err := fmt.Sscanf(line, "emulation: step of %f shards: %f s, busy %f s, longest idle %f s, %f waits, %f bytes up, %f while idle, %f in use",
			&s.shards, &s.seconds, &s.busy, &s.longestIdle, &s.waits, &s.uploaded, &s.uploadedIdle, &s.memory); err == nil {
			steps = append(steps, s)
		}
	}
	return steps
}

// TestCUDAFeed counts what a member of a gang asks of its GPU in a step. The catalogue is small, so
// that it arrives within the first steps; its size changes no later count.
func TestCUDAFeed(t *testing.T) {
	requireCUDA(t)
	requireEmulation(t, "")
	steps := timedJob{binary: os.Getenv(cudaVariable), data: writeFeedData(t, 2048, 20_000), workers: 2, shards: 2, steps: 7, shardMS: 25}.run(t)
	const parameters = 46_754_425
	const sumBytes = 4*parameters + 2*parameters/256 // words and exponents
	last := steps[len(steps)-1]
	if batch := last.uploaded - sumBytes; batch < 1e6 || batch > 3e6 || last.waits > 90 || last.memory > 11e9 {
		t.Errorf("%+v: want a batch of 1 to 3 MB besides %d bytes of the sum, up to 90 waits, and up to 11 GB", last, sumBytes)
	}
}
