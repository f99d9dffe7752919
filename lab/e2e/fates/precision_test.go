package fates

import (
	"reflect"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// allOptions turns on every option that draws random numbers or connects users and shards.
var allOptions = []string{
	"what.model.dropout=0.1", "what.negatives.in_batch=24", "what.negatives.random=16", "what.loss.logq=on", "what.optimizer.clip=0.2",
}

// TestPrecisions: with all options on, the result does not depend on the number of workers, on the
// loss of a worker, or on a stop and a resumption. Each precision of matrix products has its own
// bits.
func TestPrecisions(t *testing.T) {
	seen := map[string]string{} // precision by digest
	for _, precision := range []string{"float32", "bfloat16"} {
		t.Run(precision, func(t *testing.T) {
			set := append([]string{"what.precision=" + precision}, allOptions...)
			want := finalDigest(t, set, oneWorker)
			if other, ok := seen[want]; ok {
				t.Errorf("precision %s has the same bits as %s", precision, other)
			}
			seen[want] = precision
			for name, run := range map[string]func(*cluster) *rpcpb.JobInfo{
				"2 workers":           twoWorkers,
				"3 workers":           threeWorkers,
				"a worker is killed":  memberLosesPower,
				"stopped and resumed": stoppedAndResumed,
			} {
				if got := finalDigest(t, set, run); got != want {
					t.Errorf("%s: state digest %s, with one worker %s", name, got, want)
				}
			}
		})
	}
}

// TestOptionsMatter: each of allOptions changes the bits. Otherwise TestPrecisions would not test
// it.
func TestOptionsMatter(t *testing.T) {
	// A state digest covers the job file, so it would differ even for an option without an effect.
	train := func(set ...string) (params []checkpoints.Tensor) {
		testCluster(t, func(c *cluster) {
			c.set = slices.Concat(allOptions, set)
			c.waitForSuccess(oneWorker(c))
			state, _, _, err := checkpoints.LoadNewest(c.Context(), c.store, "")
			if err != nil {
				c.Fatal(err)
			}
			params = state.Params
		})
		return params
	}
	want := train()
	for _, off := range []string{"what.model.dropout=0", "what.negatives.in_batch=0", "what.negatives.random=0", "what.loss.logq=off", "what.optimizer.clip=0"} {
		if reflect.DeepEqual(train(off), want) {
			t.Errorf("%s: the parameters are the same", off)
		}
	}
}

// stoppedAndResumed: three workers end a job early, and two workers continue it as another job.
func stoppedAndResumed(c *cluster) *rpcpb.JobInfo {
	c.startWorkers([]string{"w0", "w1", "w2"})
	j := c.waitForState(c.submitJob(3, "how.stop_at=5"), rpcpb.JobState_JOB_STATE_SUCCEEDED)
	last := newestCheckpoint(j)
	if last.Step != 5 {
		c.Fatalf("stopped at step %d, want 5", last.Step)
	}
	j, _ = c.waitForSuccess(c.submitResumedJob(3, last, "how.workers.max=2"))
	if g := j.Generations[0]; len(g.Members) != 2 || g.FirstStep != 5 {
		c.Errorf("generations %v: want one of 2 members from step 5", j.Generations)
	}
	return j
}
