package fates

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestWrongArithmetic: a worker's updates have other bits than its class promises. In a gang of
// two, each member reads the state that it wrote, so the members cannot tell which state is wrong.
// The job goes back to its newest checkpoint once. When the states differ at the same step again,
// the job fails with the digests of both times. Another worker can continue the job from the
// checkpoint.
func TestWrongArithmetic(t *testing.T) {
	want := undisturbedDigest(t)
	testCluster(t, func(c *cluster) {
		dev := c.openDevice()
		w0, w1 := c.startWorker("w0", 5), c.startWorkerOn(dev, "w1", 5)
		j := c.submitJob(2)
		c.waitAtStep(5, w0, w1)
		c.waitForEvent(j, "step 4 committed")
		dev.wrongUpdates.Store(true)
		c.resumeFrom(5, w0, w1)
		j = c.waitForState(j, rpcpb.JobState_JOB_STATE_FAILED)
		var from []int64
		for _, g := range j.Generations {
			from = append(from, g.FirstStep)
		}
		if !slices.Equal(from, []int64{0, 4, 4}) {
			t.Errorf("generations from steps %v, want 0, 4 and 4; history:\n%s", from, eventsOf(j))
		}
		c.checkHistory(j, "disagree about the state at step 6", "disagree about the state at step 5")
		for _, part := range []string{"at step 5 a second time: worker w0 had ", "; in generation 2 worker w0 had ", ", worker w1 had "} {
			if !strings.Contains(j.Reason, part) {
				t.Errorf("failed with %q, want %q in it", j.Reason, part)
			}
		}
		w1.stop()
		if err := <-w1.ended; err != nil {
			t.Error(err)
		}
		last := newestCheckpoint(j)
		if _, got := c.waitForSuccess(c.submitResumedJob(1, last)); got != want {
			t.Errorf("resumed at step %d, the job ends with state digest %s, undisturbed with %s", last.Step, got, want)
		}
	})
}
