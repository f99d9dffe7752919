package coordinator

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestSickWorkerIsLeftOut gives a job to a worker that cannot open the data. Another worker must
// get the job at once, and a job that no worker can train must fail with the reason.
func TestSickWorkerIsLeftOut(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		sick, well := c.startWorker("a"), c.startWorker("b")
		c.waitFor("both are attached", func() bool { return countAttached(c) == 2 })
		unable := func(w *fakeWorker, why string) {
			w.reportLeft(w.waitForAssign(), -1, rpcpb.LeftReason_LEFT_REASON_FAULT, w.id, why)
		}
		j := c.submitJob("", newSpec(t, workerRange(1, 1)))
		began := time.Now()
		unable(sick, "open data: no space left")
		a := well.waitForAssign()
		if d := time.Since(began); d > 100*time.Millisecond || a.Generation != 2 {
			t.Errorf("generation %d began after %v", a.Generation, d)
		}
		for step := range int64(3) {
			well.reportProgress(a, step+1)
		}
		<-time.After(30 * time.Second)
		wantNoMessage(sick, (*rpcpb.AttachResponse).GetAssign)
		c.controlJob(j.Id, rpcpb.JobAction_JOB_ACTION_CANCEL)
		commitCheckpoint(a, 4, "d", false, true, well)
		well.reportLeft(a, 4, rpcpb.LeftReason_LEFT_REASON_PLANNED, "", "")
		c.waitForState(j.Id, rpcpb.JobState_JOB_STATE_CANCELLED)

		k := c.submitJob("", newSpec(t, workerRange(1, 1)))
		unable(sick, "what.data: no such file")
		unable(well, "what.data: no such file")
		got := c.waitForState(k.Id, rpcpb.JobState_JOB_STATE_FAILED)
		if !strings.Contains(got.Reason, "no worker can train this job: worker a: what.data: no such file") || len(got.Generations) != 2 {
			t.Errorf("%d generations, %s", len(got.Generations), got.Reason)
		}
	})
}

// TestKillerOfWorkersFails lets a job kill each worker that gets it or prepares for it.
func TestKillerOfWorkersFails(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		workers := map[string]*fakeWorker{"a": c.startWorker("a"), "b": c.startWorker("b")}
		spec := newSpec(t, func(s *job.Spec) { s.How.Workers, s.How.MaxRestarts = job.Workers{Min: 1, Max: 1}, 5 })
		j := c.submitJob("", spec)
		kills := 0
		c.waitFor("the job fails", func() bool {
			for id, w := range workers {
				w.mu.Lock()
				assigned := w.holding != nil
				w.mu.Unlock()
				if assigned {
					kills++
					w.kill()
					workers[id] = c.startWorkerProcess(id, fmt.Sprint(id, "-again-", kills))
				}
			}
			return c.getJob(j.Id).State == rpcpb.JobState_JOB_STATE_FAILED
		})
		if got := c.getJob(j.Id); kills != 5 || !strings.Contains(got.Reason, "5 gangs in a row have ended without a step and killed 2 workers: a, b") {
			t.Errorf("%d kills: %s", kills, got.Reason)
		}
	})
}

// TestOwnFaultFailsNoJob lets the only worker report that it is faulty. The job must wait for
// another worker.
func TestOwnFaultFailsNoJob(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		sick := c.startWorker("a")
		j := c.submitJob("", newSpec(t, workerRange(1, 1)))
		sick.reportLeft(sick.waitForAssign(), -1, rpcpb.LeftReason_LEFT_REASON_OWN_FAULT, "a", "write cache: no space left")
		c.waitForState(j.Id, rpcpb.JobState_JOB_STATE_QUEUED)
		c.startWorker("b").waitForAssign()
	})
}
