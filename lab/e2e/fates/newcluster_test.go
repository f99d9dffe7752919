package fates

import "testing"

// TestNewCoordinators: the coordinators have lost their disks and restart at the same addresses,
// with lower terms and indices. Workers that lived on are used like new workers, whether they were
// idle or trained a job that the new coordinators do not know.
func TestNewCoordinators(t *testing.T) {
	testCluster(t, func(c *cluster) {
		c.startWorker("w0")
		// After this job, the next assignment has a higher index than all those of the next
		// cluster.
		c.waitForSuccess(c.submitJob(1, "what.seed=2"))
		_, want := c.waitForSuccess(c.submitJob(1))

		c.replaceCoordinators() // w0 is idle
		_, got := c.waitForSuccess(c.submitJob(1))
		if got != want {
			t.Errorf("digest %s in the second cluster, %s in the first", got, want)
		}

		w1 := c.startWorker("w1", 6)
		lost := c.submitJob(2, "what.seed=3", "how.workers.min=2")
		c.waitAtStep(6, w1)
		c.replaceCoordinators() // both workers train
		c.resumeFrom(6, w1)
		_, got = c.waitForSuccess(c.submitJob(2, "how.workers.min=2"))
		if got != want {
			t.Errorf("digest %s in the third cluster, %s in the first", got, want)
		}
		if _, err := c.tool.Get(c.Context(), lost.Id); err == nil {
			t.Errorf("the third cluster knows job %s of the second", lost.Id)
		}
	})
}
