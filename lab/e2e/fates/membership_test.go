package fates

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func threeWorkers(c *cluster) *rpcpb.JobInfo {
	c.startWorkers([]string{"w0", "w1", "w2"})
	j, _ := c.waitForSuccess(c.submitJob(3))
	if len(j.Generations) != 1 || len(j.Generations[0].Members) != 3 {
		c.Errorf("generations %v: want one of 3 members", j.Generations)
	}
	return j
}

// memberDrains: a worker gets SIGTERM. It leaves after the next step, and its process ends without
// an error.
func memberDrains(c *cluster) *rpcpb.JobInfo { return drainMember(c, func(w *process) { w.stop() }) }

// memberToldToDrain: an administrator drains a worker, twice.
func memberToldToDrain(c *cluster) *rpcpb.JobInfo {
	return drainMember(c, func(w *process) {
		for range 2 {
			if err := c.tool.Drain(c.Context(), w.name); err != nil {
				c.Error(err)
			}
		}
		if err := c.tool.Drain(c.Context(), "w9"); status.Code(err) != codes.NotFound {
			c.Errorf("drain of a worker that does not exist: %v", err)
		}
	})
}

func drainMember(c *cluster, drain func(*process)) *rpcpb.JobInfo {
	ws := c.startWorkers([]string{"w0", "w1", "w2"}, 5)
	j := c.submitJob(3)
	c.waitAtStep(5, ws...)
	drain(ws[1])
	synctest.Wait()
	c.resumeFrom(5, ws...)
	if err := <-ws[1].ended; err != nil {
		c.Errorf("the drained worker ended with %v", err)
	}
	j, _ = c.waitForSuccess(j)
	if g := newestGeneration(j); len(j.Generations) != 2 || len(g.Members) != 2 || g.FirstStep != 6 {
		c.Errorf("generations %v: want a second one of 2 members from step 6", j.Generations)
	}
	c.checkHistory(j, "worker w1 drained")
	return j
}

func memberLosesPower(c *cluster) *rpcpb.JobInfo {
	ws := c.startWorkers([]string{"w0", "w1", "w2"}, 5)
	j := c.submitJob(3)
	c.waitAtStep(5, ws...)
	c.cutPower(ws[1])
	c.resumeFrom(5, ws...)
	j, _ = c.waitForSuccess(j)
	if g := newestGeneration(j); len(j.Generations) != 2 || g.FirstStep != 5 {
		c.Errorf("generations %v: want a second one from step 5", j.Generations)
	}
	return j
}

// onlyWorkerDrains: no other worker holds the state, so the worker stores the state before it
// leaves.
func onlyWorkerDrains(c *cluster) *rpcpb.JobInfo {
	w0 := c.startWorker("w0", 5)
	j := c.submitJob(1)
	c.waitAtStep(5, w0)
	w0.stop()
	synctest.Wait()
	c.resumeFrom(5, w0)
	if err := <-w0.ended; err != nil {
		c.Errorf("the drained worker ended with %v", err)
	}
	c.startWorker("w1")
	j, _ = c.waitForSuccess(j)
	if g := newestGeneration(j); g.FirstStep != 6 {
		c.Errorf("generations %v: want the last one from step 6", j.Generations)
	}
	return j
}

// allWorkersDrain: the gang cannot go on without the first worker that leaves. The second one is
// told to leave later, and stores the state that only it still holds.
func allWorkersDrain(c *cluster) *rpcpb.JobInfo {
	ws := c.startWorkers([]string{"w0", "w1"}, 5)
	j := c.submitJob(2, "how.workers.min=2")
	c.waitAtStep(5, ws...)
	ws[0].stop()
	synctest.Wait()
	c.resumeFrom(5, ws...)
	if err := <-ws[0].ended; err != nil {
		c.Errorf("the first worker ended with %v", err)
	}
	time.Sleep(time.Second)
	ws[1].stop()
	if err := <-ws[1].ended; err != nil {
		c.Errorf("the second worker ended with %v", err)
	}
	c.startWorkers([]string{"w2", "w3"})
	j, _ = c.waitForSuccess(j)
	if g := newestGeneration(j); g.FirstStep != 6 {
		c.Errorf("generations %v: want the last one from step 6", j.Generations)
	}
	return j
}

func workerJoins(c *cluster) *rpcpb.JobInfo {
	w0 := c.startWorker("w0", 2, 5)
	j := c.submitJob(1)
	c.waitAtStep(2, w0)
	c.startWorker("w1")
	c.resumeWithJoiner(2, 5, w0)
	j, _ = c.waitForSuccess(j)
	if g := newestGeneration(j); len(g.Members) != 2 || g.FirstStep != 6 {
		c.Errorf("generations %v: want the last one of 2 members from step 6", j.Generations)
	}
	return j
}

// joinerDies: a joiner dies as soon as it is assigned, while the others connect to it.
func joinerDies(c *cluster) *rpcpb.JobInfo {
	ws := c.startWorkers([]string{"w0", "w1"}, 2, 5)
	j := c.submitJob(2)
	c.waitAtStep(2, ws...)
	c.startGhost("w2", true)
	c.resumeWithJoiner(2, 5, ws...)
	return c.expectQuickRegroup(j)
}

// joinerHangs: a joiner is attached and does nothing.
func joinerHangs(c *cluster) *rpcpb.JobInfo {
	ws := c.startWorkers([]string{"w0", "w1"}, 2, 5)
	j := c.submitJob(2)
	c.waitAtStep(2, ws...)
	c.startGhost("w2", false)
	c.resumeWithJoiner(2, 5, ws...)
	return c.expectQuickRegroup(j)
}

// expectQuickRegroup checks that the generation after the one with the lost joiner has begun long
// before the deadline for connecting.
func (c *cluster) expectQuickRegroup(j *rpcpb.JobInfo) *rpcpb.JobInfo {
	c.Helper()
	j, _ = c.waitForSuccess(j)
	if len(j.Generations) < 3 || len(j.Generations[1].Members) != 3 {
		c.Fatalf("generations %v: want a second one of 3 members", j.Generations)
	}
	a, b := j.Generations[1], j.Generations[2]
	if took := time.Duration(b.CreatedMs-a.CreatedMs) * time.Millisecond; took > 6*time.Second || len(b.Members) != 2 {
		c.Errorf("the next generation began %v after the one with the lost joiner, with %d members; want at most 6s and 2; history:\n%s", took, len(b.Members), eventsOf(j))
	}
	return j
}

// TestOtherClass: a job is not continued by a worker of another numerics class.
func TestOtherClass(t *testing.T) {
	testCluster(t, func(c *cluster) {
		w0 := c.startWorker("w0", 5)
		j := c.submitJob(1)
		c.waitAtStep(5, w0)
		other := c.openDevice()
		other.class = "another build"
		c.startWorkerOn(other, "w1")
		c.waitFor("2 workers attached", func() bool { return c.countAttached() == 2 })
		j = c.pauseAfterNextStep(j, 5, w0)
		w0.stop()
		if err := <-w0.ended; err != nil {
			t.Error(err)
		}
		c.controlJob(j, rpcpb.JobAction_JOB_ACTION_RESUME)
		c.waitFor("the job waits", func() bool {
			now, err := c.tool.Get(c.Context(), j.Id)
			return err == nil && strings.HasPrefix(now.Reason, "waiting: 0 of min 1 workers")
		})
		c.startWorker("w2")
		j, _ = c.waitForSuccess(j)
		for _, g := range j.Generations {
			if slices.Contains(g.Members, "w1") {
				t.Errorf("generation %d has the worker of another class", g.Number)
			}
		}
	})
}
