package e2e

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/strictdevice"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

// strictBlocks is the number of convolutions in testdata/layers.py.
const strictBlocks = 40

// writeStrictJob writes a job with testdata/layers.py and more code behind it.
func writeStrictJob(t *testing.T, more string) (device *strictdevice.Device, jobFile string) {
	t.Helper()
	device, dir := strictdevice.Open(t), t.TempDir()
	device.BeginCounting()
	spec := fmt.Sprintf(`what: {program: {file: train.py, config: {blocks: %d}}, optimizer: {name: program}, shards: 2, examples_per_shard: 4, steps: 6}
how: {python: %s, device: cuda, deadlines: {hang: 1m, assemble: 2m}}
`, strictBlocks, device.Python)
	noError(t, os.WriteFile(filepath.Join(dir, "train.py"), []byte(readFile(t, "testdata/layers.py")+more), 0o644))
	noError(t, os.WriteFile(filepath.Join(dir, "job.yaml"), []byte(spec), 0o644))
	return device, filepath.Join(dir, "job.yaml")
}

// TestStrictDevice: a program keeps the promise on a device that refuses what a GPU refuses, and an
// ordinary step asks no more of that device than it has before.
func TestStrictDevice(t *testing.T) {
	t.Parallel()
	device, job := writeStrictJob(t, "")
	_, alone := runLocalWith(t, device.Environment, job)
	checkWorkOfAStep(t, device.CountWork(t, "step 3"))
	_, faulted := runLocalWith(t, device.Environment, job, "--workers", "2", "--fault", "kill:worker:1@3")
	if faulted.StateDigest != alone.StateDigest || len(faulted.Generations) != 2 {
		t.Errorf("state digest %s after the generations %+v, and %s alone", faulted.StateDigest, faulted.Generations, alone.StateDigest)
	}
}

func checkWorkOfAStep(t *testing.T, w strictdevice.Work) {
	t.Logf("the program: %v; Ringleader: %v", w.Program, w.Ringleader)
	for _, function := range slices.Sorted(maps.Keys(w.ByFunction)) {
		t.Log(function, w.ByFunction[function])
	}
	// Each of 2 shards runs the 3 layers of each block forward and backward.
	if got, least := w.Program["launches"], int64(2*3*2*strictBlocks); got < least {
		t.Errorf("the program has %d launches, want at least %d", got, least)
	}
	// Lower these bounds when the step becomes cheaper.
	for kind, most := range (strictdevice.Counts{"launches": 51, "waits": 16}) {
		if got := w.Ringleader[kind]; got == 0 || got > most {
			t.Errorf("Ringleader adds %d %s to a step, want 1 to %d", got, kind, most)
		}
	}
}

// TestUpdateOnDevice: how.update changes no bit, on any number of GPUs, through kills and a resume.
func TestUpdateOnDevice(t *testing.T) {
	t.Parallel()
	device, job := writeStrictJob(t, "del optimizer\n")
	environment := append(device.Environment, "CUDA_VISIBLE_DEVICES=0,1,2", "STRICT_DEVICE_COUNTS=/dev/null")
	const common = "--set what.optimizer.name=adamw --set what.shards=3 --set what.program.config.blocks=2 --set how.checkpoint.every=2 "
	_, want := runLocalWith(t, environment, job, strings.Fields(common)...)
	train := func(flags string) string {
		dir, got := runLocalWith(t, environment, job, strings.Fields(common+"--set how.update=device "+flags)...)
		if !strings.Contains(flags, "--stop-at") && got.StateDigest != want.StateDigest {
			t.Errorf("%s: state digest %s after the generations %+v, want %s", flags, got.StateDigest, got.Generations, want.StateDigest)
		}
		return dir
	}
	train("--workers 3 --fault kill:worker:1@3 --fault kill:worker:0@5")
	train("--workers 1 --fault join:worker@3")
	train("--set how.update=host --resume " + train("--stop-at 3"))
}

// TestFullGPUNamesTheUpdate: only a job that updates on its GPU is told to stop that.
func TestFullGPUNamesTheUpdate(t *testing.T) {
	t.Parallel()
	device, job := writeStrictJob(t, `del optimizer
plain_loss = loss
def loss(model, batch, step):
    if step == 2: raise torch.OutOfMemoryError("CUDA out of memory")
    return plain_loss(model, batch, step)
`)
	for _, update := range []string{"device", "host"} {
		_, stderr, err := runProgramWith(t, device.Environment, "local", job, "--dir", t.TempDir(), "--workers", "1",
			"--set", "what.optimizer.name=adamw", "--set", "how.update="+update)
		if err == nil || !strings.Contains(stderr, "lower what.examples_per_shard") || strings.Contains(stderr, "set how.update: host") != (update == "device") {
			t.Errorf("how.update: %s: %v\n%s", update, err, stderr)
		}
	}
}

// TestStrictDeviceRefuses: a tensor of the host is moved. A write that misses the GPU fails.
func TestStrictDeviceRefuses(t *testing.T) {
	sample.Mark(t)
	t.Parallel()
	device, job := writeStrictJob(t, `MEAN = torch.zeros(8, 1, 1)
def loss(model, batch, step):
    if step == 2: batch.numpy()[0] = 0
    return model(batch - MEAN).sum()
`)
	_, stderr, err := runProgramWith(t, device.Environment, "local", job, "--dir", t.TempDir())
	if err == nil || !strings.Contains(stderr, "in loss: ValueError: assignment destination is read-only") || !strings.Contains(stderr, "step 3") {
		t.Errorf("%v\n%s", err, stderr)
	}
}
