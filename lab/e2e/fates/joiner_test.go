package fates

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/ringleader-dev/ringleader/worker"
)

// deviceUse notes how many allocations and gradients a joiner's device had made when the worker was
// assigned, and when all members were connected.
type deviceUse struct {
	worker.Ignore
	dev              *device
	assigned, joined []int64
}

func (u *deviceUse) Assigned(worker.Membership) {
	u.assigned = append(u.assigned, u.dev.mallocs.Load(), u.dev.gradients.Load())
}

func (u *deviceUse) Joined(worker.Membership) {
	u.joined = append(u.joined, u.dev.mallocs.Load(), u.dev.gradients.Load())
}

// TestJoinerIsPrepared: a joiner reserves its memory and makes a step of its own before the gang
// regroups.
func TestJoinerIsPrepared(t *testing.T) {
	testCluster(t, func(c *cluster) {
		w0, w1 := c.startWorker("w0", 3, 5), c.startWorker("w1", 3, 5)
		j := c.submitJob(2)
		c.waitAtStep(3, w0, w1)
		u := &deviceUse{dev: c.openDevice()}
		c.startObservedWorker(u, u.dev, "w2")
		synctest.Wait()
		c.resumeWithJoiner(3, 5, w0, w1)
		j, _ = c.waitForSuccess(j)
		if len(j.Generations) != 2 || len(j.Generations[1].Members) != 3 {
			t.Fatalf("generations %v: want a second one of 3 members", j.Generations)
		}
		if len(u.assigned) != 2 || !slices.Equal(u.assigned, u.joined) || u.assigned[0] == 0 || u.assigned[1] == 0 {
			t.Errorf("allocations and gradients %v when the worker was assigned, %v when all were connected: want equal numbers above 0", u.assigned, u.joined)
		}
	})
}
