package fates

import (
	"fmt"
	"testing"
)

// TestWrongGradients flips a bit of a gradient on w1 before the gradient is converted. If two
// members compute each shard (how.verify), the fault is found before the update, the history names
// the culprit if there is a majority, and the result has the same bits. Otherwise the result has
// other bits, because a wrong gradient reaches all states.
func TestWrongGradients(t *testing.T) {
	want := undisturbedDigest(t)
	for _, x := range []struct {
		workers  int
		gradient int64 // of w1, from the first on
		every    int   // steps from one verification to the next
		event    string
	}{
		// In a verified step w1 computes two shards of its own and two of w0.
		{3, 1 + 2*2, 1, "worker w1: rank 1: gradients of shard 2 differ at step 2"},
		{3, 3 + 2*2, 1, "worker w1: rank 1: gradients of shard 0 differ at step 2"},
		{3, 2 + 2, 2, "worker w1: rank 1: gradients of shard 3 differ at step 2"},
		{2, 2 + 2*3, 1, "worker w1: rank 1: gradients of shard 4 differ at step 2"},
		{2, 4 + 2*3, 1, "gradients of shard 0 differ at step 2, and no majority tells which is right"},
		{3, 3, 0, ""},
	} {
		t.Run(fmt.Sprintf("%d workers, gradient %d, every %d", x.workers, x.gradient, x.every), func(t *testing.T) {
			testCluster(t, func(c *cluster) {
				dev := c.openDevice()
				dev.flipGradient.Store(x.gradient)
				c.startWorker("w0")
				c.startWorkerOn(dev, "w1")
				if x.workers > 2 {
					c.startWorker("w2")
				}
				j, got := c.waitForSuccess(c.submitJob(x.workers, fmt.Sprintf("how.verify.every=%d", x.every)))
				if (got == want) != (x.every > 0) {
					t.Errorf("state digest %s, undisturbed %s; history:\n%s", got, want, eventsOf(j))
				}
				if g := j.Generations; x.every > 0 && (len(g) != 2 || len(g[1].Members) != x.workers || g[1].FirstStep != 1) {
					t.Errorf("generations %v: want a second one of all from step 1", g)
				}
				c.checkHistory(j, x.event)
			})
		})
	}
}

// TestConvertedFlips flips a bit of a gradient after its conversion and before the sum over
// members. The member notices the flip itself, and the step is repeated with the same bits.
func TestConvertedFlips(t *testing.T) {
	want := undisturbedDigest(t)
	for workers := 1; workers <= 3; workers++ {
		t.Run(fmt.Sprintf("%d workers", workers), func(t *testing.T) {
			testCluster(t, func(c *cluster) {
				dev := c.openDevice()
				// in the third step: there is one conversion for each shard
				dev.flipConverted.Store(int64(2*6/workers + 1))
				// All complete the second step before, or w0 might be alone with it.
				gang := []*process{c.startWorkerOn(dev, "w0", 2)}
				for i := 1; i < workers; i++ {
					gang = append(gang, c.startWorker(fmt.Sprint("w", i), 2))
				}
				j := c.submitJob(workers)
				c.waitAtStep(2, gang...)
				c.resumeFrom(2, gang...)
				j, got := c.waitForSuccess(j)
				if g := j.Generations; got != want || len(g) != 2 || len(g[1].Members) != workers || g[1].FirstStep != 2 {
					t.Errorf("state digest %s, undisturbed %s; generations %v: want a second one of all from step 2", got, want, g)
				}
				c.checkHistory(j, "worker w0 reports: elements 0 to ", "of the gradient changed in memory after they were converted")
			})
		})
	}
}
