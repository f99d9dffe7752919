package fates

import (
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// largeRate has a learning rate with which gradients change so much that several steps take a
// second pass. Later steps depend on the processor's rounding. With this seed and this model, the
// second step takes a second pass on every processor.
var largeRate = []string{
	"what.optimizer.lr=0.5", "what.optimizer.schedule=constant", "what.optimizer.warmup=0",
	"what.seed=6", "what.model.width=32", "what.model.dim=32", "what.model.item_hidden=128",
}

// TestReductions: with sums of narrow words, whose exponents are part of the state, the result does
// not depend on the workers either. The members fail in both passes of a step, copy the state and
// load it from a checkpoint.
func TestReductions(t *testing.T) {
	slowtest.Mark(t)
	seen := map[string]string{undisturbedDigest(t): "exact64"}
	for _, reduction := range []string{"exact32", "exact24", "exact16"} {
		t.Run(reduction, func(t *testing.T) {
			set := append([]string{"what.reduction=" + reduction}, largeRate...)
			var widened []ringleader.Step
			want := finalDigest(t, set, func(c *cluster) *rpcpb.JobInfo {
				w := c.startWorker("w0")
				j := c.waitForState(c.submitJob(1), rpcpb.JobState_JOB_STATE_SUCCEEDED)
				widened = w.widenedSteps()
				return j
			})
			if len(widened) < 2 || widened[0] != 1 || widened[1] != 2 || len(widened) == steps {
				t.Errorf("steps %v took a second pass: want the first two steps, but not all", widened)
			}
			if other, ok := seen[want]; ok {
				t.Errorf("%s has the same bits as %s", reduction, other)
			}
			seen[want] = reduction
			for name, run := range map[string]func(*cluster) *rpcpb.JobInfo{
				"2 workers":                        twoWorkers,
				"3 workers":                        threeWorkers,
				"a member loses its power":         memberLosesPower,
				"a worker joins":                   workerJoins,
				"paused and resumed":               pausedAndResumed,
				"stopped and resumed":              stoppedAndResumed,
				"a device breaks in a second pass": deviceBreaksInSecondPass,
			} {
				t.Run(name, func(t *testing.T) {
					if got := finalDigest(t, set, run); got != want {
						t.Errorf("state digest %s, with one worker %s", got, want)
					}
				})
			}
		})
	}
}

// deviceBreaksInSecondPass: the device of one of two members breaks in the second pass of the first
// step. The other member makes the step alone, beginning with the first pass.
func deviceBreaksInSecondPass(c *cluster) *rpcpb.JobInfo {
	w0, dev := c.startWorker("w0"), c.openDevice()
	dev.breakAt.Store(3 + 2) // the member has three shards, and converts the second one again
	w1 := c.startWorkerOn(dev, "w1")
	j := c.submitJob(2)
	if err := <-w1.ended; err == nil {
		c.Error("the worker with the broken device ended without an error")
	}
	j, _ = c.waitForSuccess(j)
	if g := newestGeneration(j); len(j.Generations) < 2 || len(g.Members) != 1 || g.FirstStep != 0 {
		c.Errorf("generations %v: want the last one of 1 member from step 0", j.Generations)
	}
	if s := w0.widenedSteps(); len(s) == 0 || s[0] != 1 {
		c.Errorf("steps %v took a second pass: want the first among them", s)
	}
	return j
}
