package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/strictdevice"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

const withoutSpotChecks = "--set=what.program.waive=[worker-disagreement]"

// hookedTrainer has hooks that count batches, and a loss that depends on the count.
const hookedTrainer = `import lightning, torch
class Counting(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.net = torch.nn.Sequential(torch.nn.Linear(4, 4), torch.nn.BatchNorm1d(4), torch.nn.Dropout(0.2))
        self.batches = 0
    def on_train_batch_end(self, *_):
        self.batches += 1
    def training_step(self, batch):
        return self.net(batch).square().mean() * (1 + self.batches)
    def configure_optimizers(self):
        return torch.optim.Adam(self.parameters())
def trainer(config):
    return Counting(), torch.utils.data.DataLoader(torch.randn(48, 4), batch_size=8, shuffle=True)
`

// expectSameDigest trains a job on two workers, with and without the comparison of their gradients.
func expectSameDigest(t *testing.T, environment []string, job string) {
	dir := t.TempDir()
	shown, stderr, err := runProgramWith(t, environment, "local", job, "--dir", dir, "--workers=2", "--lanes=1")
	if err != nil || !strings.Contains(shown, "compared      2 steps") {
		t.Fatalf("%v; want the first and the last step compared:\n%s%s", err, shown, stderr)
	}
	unchecked, _ := runLocalWith(t, environment, job, withoutSpotChecks)
	if got, want := digestOf(t, dir), digestOf(t, unchecked); got != want {
		t.Errorf("state digest %s with the comparison, and %s without", got, want)
	}
}

func TestSpotChecksChangeNoBit(t *testing.T) {
	t.Parallel()
	type kind struct{ source, settings string }
	for name, k := range sample.Map(t, 1, map[string]kind{
		"BatchNorm":             {strings.Replace(readFile(t, "testdata/layers.py"), "torch.cuda.nvtx.mark", "str", 1), "config: {blocks: 2}"},
		"tables and joint loss": {readFile(t, "../chaos/towers.py"), "sparse: true"},
		"stream":                {readFile(t, "../../program/testdata/stream.py") + "SIZES = [30] * 8\n", "stream: true, shuffle_block: 11"},
		"hooks":                 {hookedTrainer, ""},
	}) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			spec := fmt.Sprintf("what: {program: {file: train.py, %s}, optimizer: {name: program}, shards: 2, examples_per_shard: 4, steps: 9}\n"+
				"how: {python: %s, deadlines: {hang: 1m, assemble: 2m}}\n", k.settings, pythontest.Torch(t))
			noError(t, os.WriteFile(filepath.Join(dir, "train.py"), []byte(k.source), 0o644))
			noError(t, os.WriteFile(filepath.Join(dir, "job.yaml"), []byte(spec), 0o644))
			expectSameDigest(t, nil, filepath.Join(dir, "job.yaml"))
		})
	}
}

// TestSpotCheckCostsOneShard counts the work of two GPUs in a job's last step, which they compare.
func TestSpotCheckCostsOneShard(t *testing.T) {
	sample.Mark(t)
	t.Parallel()
	count := func(flags ...string) (strictdevice.Work, string) {
		device, job := writeStrictJob(t, "")
		_, r := runLocalWith(t, device.Environment, job, append(flags, "--workers=2", "--set=what.steps=7")...)
		w := device.CountWork(t, "step 6") // the program counts from 0
		t.Logf("%q: the program: %v; Ringleader: %v", flags, w.Program, w.Ringleader)
		return w, r.StateDigest
	}
	checked, got := count()
	plain, want := count(withoutSpotChecks)
	if got != want {
		t.Errorf("state digest %s with the comparison, and %s without", got, want)
	}
	// Each GPU has one shard of its own, so the comparison at most doubles the program's work.
	if with, without := checked.Program["launches"], plain.Program["launches"]; with <= without || with > 2*without {
		t.Errorf("the program has %d launches with the comparison, and %d without", with, without)
	}
}
