package e2e

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// In this program, weight i counts how often example i was trained.
const countingExamples = `import numpy as np
def dataset(config):
    return np.arange(96)
def init(config):
    return {"seen": np.zeros(96, np.float32)}
def gradient(params, batch):
    return 1.0, {"seen": -np.bincount(batch, minlength=96).astype(np.float32)}
def evaluate(params, config):
    seen = params["seen"].round()
    return {"never": (seen == 0).sum(), "again": (seen > 1).sum(), "passes": seen.mean()}
`

// TestForkWarnings compares the figures in a fork's warnings with what its model has counted.
func TestForkWarnings(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	s := &study{T: t, job: writeProgram(t, countingExamples, "epochs: 1", "checkpoint: {best: {max: passes}}")}
	half := t.TempDir()
	s.runIn(half, "--stop-at=8", "--set=what.optimizer.lr=6")
	fork := func(set ...string) string { return s.runIn(t.TempDir(), setFlags(set, "--fork", "--resume", half)...) }

	const waived = "what.program.waive=[fork-epochs]"
	shown := fork("what.optimizer.lr=6", "what.shards=6", "what.examples_per_shard=1", waived)
	counted := regexp.MustCompile(`never (\d+), again (\d+)`).FindStringSubmatch(shown)
	if counted == nil {
		t.Fatalf("no evaluation in:\n%s", shown)
	}
	s.expectTexts(shown, fmt.Sprintf("skips %s and repeats %s of the 96", counted[1], counted[2]), "best checkpoint behind: step 8 with passes 0.5")
	s.expectTexts(fork("what.optimizer.lr=12", "what.shards=6", "what.epochs=2", waived), "1.5 in all", "passes 1.5", "set what.steps to 20")
	s.expectTexts(fork("what.optimizer.lr=12", "what.shards=6", "what.epochs=0", "what.steps=20"), "passes 2")
	if shown := fork("what.optimizer.lr=1"); strings.Contains(shown, "skips") {
		t.Errorf("a fork with the same order warns:\n%s", shown)
	}
}

// TestForkBeginsAnEpoch: the model counts its passes, and the program checks its parameter epoch.
func TestForkBeginsAnEpoch(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	source := countingExamples + `
def collate(examples, step, epoch):
    assert epoch == (step // 16 if step < 16 else 1 + (step - 16) // 6), (step, epoch)
    return np.array(examples)
`
	s := &study{T: t, job: writeProgram(t, source, "epochs: 1, validate: {every: epoch}", "")}
	first, dir := t.TempDir(), t.TempDir()
	s.runIn(first, "--set=what.optimizer.lr=6")
	larger := []string{"--fork", "--resume", first, "--set=what.shards=8", "--set=what.optimizer.lr=16"}
	s.expectRefusal(append([]string{"local", s.job, "--dir", dir}, larger...), "objection fork-epochs", "no epoch left")

	larger = append(larger, "--set=what.epochs=3")
	s.expectTexts(s.runIn(dir, append(larger, "--stop-at=23")...), "begins a new epoch at step 16", "step 22: never 0, again 96, passes 2")
	s.expectTexts(s.runIn(dir, larger...), "step 28: never 0, again 96, passes 3")
	s.expectTexts(mustRun(t, "local", "--resume", dir+"/step-23", "--dir", t.TempDir(), "--lanes=1", "--allow-programs"), "passes 3")
}

// TestForkBeginsAnEpochOnACluster: a submitter and a worker open the same job.
func TestForkBeginsAnEpochOnACluster(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	d, willing := startForPrograms(t)
	willing.startWorker("w", "cpu")
	s := &study{T: t, job: writeProgram(t, countingExamples, "epochs: 1", "")}
	submit := append([]string{"job", "submit", s.job, "--wait"}, d.flags...)
	s.run(append(submit, "--key=first", "--set=what.optimizer.lr=6")...)
	fork := slices.Concat(submit, []string{"--fork", "--resume=first", "--set=what.shards=8", "--set=what.optimizer.lr=16", "--set=what.epochs=3"})
	for _, flags := range [][]string{{"--key=here"}, {"--key=there", "--open-on-worker"}, {"--key=there"}} {
		s.expectTexts(s.run(slices.Concat(fork, flags)...), "step 28: never 0, again 96, passes 3")
	}
}

// TestForkFollowsASchedulerByEpoch: the rate halves after each pass, whatever its steps are.
func TestForkFollowsASchedulerByEpoch(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	s := &study{T: t, job: writeProgram(t, `import torch
def dataset(config): return torch.ones(24)
def model(config): return torch.nn.ParameterList([torch.zeros(())])
def loss(model, batch): return -(model[0] * batch).sum()
def optimizer(model, config):
    sgd = torch.optim.SGD(model.parameters(), 1.0)
    return sgd, {"scheduler": torch.optim.lr_scheduler.ExponentialLR(sgd, 0.5), "interval": "epoch"}
def evaluate(model, config): return {"level": model[0].item()}
`, "epochs: 2", "")}
	noError(t, os.WriteFile(s.job, []byte("what: {program: {file: train.py}, shards: 3, examples_per_shard: 2, epochs: 2}\n"+
		"how: {deadlines: {hang: 1m, assemble: 5m}, python: "+pythontest.Torch(t)+"}"), 0o644))
	first := t.TempDir()
	s.expectTexts(s.runIn(first), "level 6") // 4 steps of 1, and 4 of 0.5
	forked := s.runIn(t.TempDir(), "--fork", "--resume", first, "--set=what.shards=4", "--set=what.epochs=4")
	s.expectTexts(forked, "level 7.125") // 3 steps of 0.25, and 3 of 0.125
}

// TestForkWithCompiledNames: a built-in optimizer's fork keeps the weights and the moments.
func TestForkWithCompiledNames(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	plain := writeProgram(t, countingExamples, "steps: 4", "")
	compiled := writeProgram(t, strings.ReplaceAll(countingExamples, `"seen"`, `"_orig_mod.seen"`), "steps: 4", "")
	const momentum = "--set=what.optimizer.momentum=0.9"
	for source, fork := range map[string]string{plain: compiled, compiled: plain} {
		half, _ := runLocal(t, source, momentum, "--stop-at=2")
		_, whole := runLocal(t, fork, momentum)
		if _, forked := runLocal(t, fork, momentum, "--resume", half, "--fork"); forked.StateDigest != whole.StateDigest {
			t.Errorf("the fork ends with %s, and a run without one with %s", forked.StateDigest, whole.StateDigest)
		}
		runLocal(t, fork, "--start-from", half)
	}
}
