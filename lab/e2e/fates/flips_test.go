package fates

import (
	"fmt"
	"testing"

	"github.com/ringleader-dev/ringleader"
)

// TestFlips flips a bit of one member's state between two steps: in the middle of the job (3),
// before a checkpoint (4) and before the last checkpoint (10). The history names the member, the
// member gets the others' state, and the job does not go back to a checkpoint.
func TestFlips(t *testing.T) {
	want := undisturbedDigest(t)
	for _, workers := range []int{2, 3} {
		for _, moment := range []bool{false, true} {
			for _, step := range []ringleader.Step{3, 4, steps} {
				t.Run(fmt.Sprintf("%d workers, moment %v, step %d", workers, moment, step), func(t *testing.T) {
					testCluster(t, func(c *cluster) {
						ws := c.startWorkers([]string{"w0", "w1", "w2"}[:workers], step)
						j := c.submitJob(workers)
						c.waitAtStep(step, ws...)
						c.devices[1].flipState(moment)
						c.resumeFrom(step, ws...)
						j, got := c.waitForSuccess(j)
						if got != want {
							t.Errorf("state digest %s, undisturbed %s; history:\n%s", got, want, eventsOf(j))
						}
						from := int64(step)
						if moment && workers == 3 && step == 3 {
							// A gang of three does not hash moments before every step. The member
							// applies a wrong update, which shows in the next comparison.
							from++
						}
						if g := newestGeneration(j); len(j.Generations) != 2 || len(g.Members) != workers || g.FirstStep != from {
							t.Errorf("generations %v: want a second one of all %d from step %d", j.Generations, workers, from)
						}
						c.checkHistory(j, "worker w1: rank 1: state ")
					})
				})
			}
		}
	}
}
