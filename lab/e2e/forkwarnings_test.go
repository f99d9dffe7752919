package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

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
	for says, set := range map[string][]string{
		"would skip some examples":                                 {"what.shards=6", "what.examples_per_shard=1"},
		"source's 0.5 epochs as 1, and train 1 more; --start-from": {"what.shards=6", "what.epochs=2"},
	} {
		s.expectRefusal(setFlags(set, "local", s.job, "--dir", t.TempDir(), "--fork", "--resume", half), "objection fork-epochs", says)
	}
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
