package fates

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker"
)

// staller stalls its worker before the first step of some generations, for long enough that the
// neighbours report a hang.
type staller struct {
	worker.Ignore
	generations []ringleader.Generation
}

// Joined implements worker.Observer.
func (s staller) Joined(m worker.Membership) {
	if slices.Contains(s.generations, m.Generation) {
		<-time.After(3 * time.Second)
	}
}

// TestEachMemberStallsBeforeTheFirstStep: a member that hears itself blamed has not refused the
// job, so the job does not fail once each member has had a turn.
func TestEachMemberStallsBeforeTheFirstStep(t *testing.T) {
	want := undisturbedDigest(t)
	for _, size := range []int{2, 3} {
		got := finalDigest(t, []string{"how.deadlines.hang=2s"}, func(c *cluster) *rpcpb.JobInfo {
			for i := range size {
				stalls := staller{generations: []ringleader.Generation{ringleader.Generation(i + 1)}}
				c.startObservedWorker(stalls, c.openDevice(), fmt.Sprint("w", i))
			}
			j, _ := c.waitForSuccess(c.submitJob(size, fmt.Sprint("how.workers.min=", size)))
			if len(j.Generations) <= size {
				c.Errorf("want %d failed generations; history:\n%s", size, eventsOf(j))
			}
			return j
		})
		if got != want {
			t.Errorf("%d workers end with state digest %s; want %s", size, got, want)
		}
	}
}

// TestMemberStallsBeforeEachFirstStep: the job goes on without a member that always hangs.
func TestMemberStallsBeforeEachFirstStep(t *testing.T) {
	testCluster(t, func(c *cluster) {
		c.startWorker("w0")
		c.startObservedWorker(staller{generations: []ringleader.Generation{1, 2, 3, 4, 5}}, c.openDevice(), "w1")
		j, _ := c.waitForSuccess(c.submitJob(2, "how.deadlines.hang=2s"))
		if len(j.Generations) > 3 || len(newestGeneration(j).Members) != 1 {
			c.Errorf("want one member after at most two attempts; history:\n%s", eventsOf(j))
		}
	})
}

// TestGangNeverMakesItsFirstStep: a job whose gangs always hang still ends, and says why.
func TestGangNeverMakesItsFirstStep(t *testing.T) {
	testCluster(t, func(c *cluster) {
		c.startObservedWorker(staller{generations: []ringleader.Generation{1, 3}}, c.openDevice(), "w0")
		c.startObservedWorker(staller{generations: []ringleader.Generation{2, 4}}, c.openDevice(), "w1")
		j := c.submitJob(2, "how.workers.min=2", "how.deadlines.hang=2s", "how.max_restarts=3")
		j = c.waitForState(j, rpcpb.JobState_JOB_STATE_FAILED)
		if !strings.Contains(j.Reason, "heartbeat stopped for 2s") {
			c.Errorf("failed with %q; want the hang as the reason", j.Reason)
		}
	})
}
