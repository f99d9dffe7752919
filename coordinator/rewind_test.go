package coordinator

import (
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestWorkerOfALaterGeneration: a worker of a version that sends no Gang returns from generation 5,
// while the log has it in generation 1.
func TestWorkerOfALaterGeneration(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		w := c.startWorker("w")
		j := c.submitJob("key", newSpec(t, inOneStore))
		first := w.waitForAssign()
		if first.SeekAfter != nil {
			t.Error("a new job searches its store")
		}
		commitCheckpoint(first, 10, "d10", false, false, w)
		c.stopNode(c.peers[0])
		w.mu.Lock()
		w.holding = &rpcpb.Holding{JobId: j.Id, Generation: 5, Step: 70}
		w.mu.Unlock()
		c.startNode(c.peers[0])

		waitForMessage(w, (*rpcpb.AttachResponse).GetRelease)
		if next := w.waitForAssign(); next.Generation != 2 || len(next.Holders) > 0 || next.GetSeekAfter() != 10 {
			t.Errorf("the next assignment is %v; expected generation 2, which searches after step 10", next)
		}
	})
}

// TestReportsOfALostGang: a worker has queued reports before its release, and their generation is
// the number of its present gang.
func TestReportsOfALostGang(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		w := c.startWorker("w")
		j := c.submitJob("key", newSpec(t, inOneStore))
		a := w.waitForAssign()
		failure := &rpcpb.AttachRequest_JobFailed{JobFailed: &rpcpb.JobFailed{JobId: j.Id, Generation: 1, Error: "NaN"}}
		for _, lost := range []*rpcpb.Gang{
			{JobId: j.Id, Generation: 1, Index: a.Index + 1, CreatedMs: a.CreatedMs},
			{JobId: j.Id, Generation: 1, Index: a.Index, CreatedMs: a.CreatedMs - 1},
		} {
			w.send(&rpcpb.AttachRequest{Message: failure, Gang: lost})
		}
		<-time.After(time.Second)
		if now := c.getJob(j.Id); now.State != rpcpb.JobState_JOB_STATE_RUNNING {
			t.Fatalf("the job is %v: %s", now.State, now.Reason)
		}
		w.send(&rpcpb.AttachRequest{Message: failure, Gang: &rpcpb.Gang{JobId: j.Id, Generation: 1, Index: a.Index, CreatedMs: a.CreatedMs}})
		c.waitForState(j.Id, rpcpb.JobState_JOB_STATE_FAILED)
	})
}
