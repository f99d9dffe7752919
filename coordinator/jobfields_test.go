package coordinator

import (
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// specWith returns newSpec with further lines of a job file, as --set takes them.
func specWith(t *testing.T, set ...string) []byte {
	t.Helper()
	spec, err := job.Parse(newSpec(t, nil), "/", set...)
	if err != nil {
		t.Fatal(err)
	}
	return newSpec(t, func(s *job.Spec) { *s = spec })
}

// TestPreemption: a gang of one ends only with how.preempt, and only for a job of higher priority.
func TestPreemption(t *testing.T) {
	for _, x := range []struct {
		first, second string
		yields        bool
	}{
		{"how.preempt=pause", "how.priority=1", true},
		{"how.preempt=pause", "how.priority=0", false},
		{"how.priority=0", "how.priority=1", false},
	} {
		testCluster(t, 1, func(t *testing.T, c *cluster) {
			w := c.startWorker("w1")
			c.submitJob("first", specWith(t, x.first))
			a := w.waitForAssign()
			w.reportProgress(a, 1)
			c.submitJob("second", specWith(t, x.second))
			<-time.After(5 * time.Minute)
			if !x.yields {
				wantNoMessage(w, (*rpcpb.AttachResponse).GetChange)
				return
			}
			if change := waitForMessage(w, (*rpcpb.AttachResponse).GetChange); change.JobId != a.JobId {
				t.Errorf("change %v, want the end of the first job's gang", change)
			}
		})
	}
}

// TestHolderDeadline: a job waits for the lost holder of its state for how.deadlines.holder.
func TestHolderDeadline(t *testing.T) {
	for _, deadline := range []time.Duration{5 * time.Second, 20 * time.Second} {
		testCluster(t, 1, func(t *testing.T, c *cluster) {
			holder := c.startWorker("w1")
			c.submitJob("", specWith(t, "how.workers.max=1", "how.deadlines.holder="+deadline.String()))
			holder.reportProgress(holder.waitForAssign(), 1)
			spare := c.startWorker("w2")
			<-time.After(time.Second)
			holder.kill()
			lost := time.Now()
			spare.waitForAssign()
			if waited := time.Since(lost); waited < deadline || waited > deadline+10*time.Second {
				t.Errorf("the job has waited for %v, want %v", waited, deadline)
			}
		})
	}
}
