package coordinator

import (
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestChangeJob changes "how" of a waiting job whose data no one has read yet, and of its gang.
func TestChangeJob(t *testing.T) {
	testCluster(t, 3, func(t *testing.T, c *cluster) {
		open := newSpec(t, func(s *job.Spec) { s.What.DataDigest = ""; s.How.Workers = job.Workers{Min: 1, Max: 1} })
		request := &rpcpb.SubmitJobRequest{Key: "k", Spec: open, Unpinned: true}
		if _, err := c.tool.Submit(t.Context(), request); err != nil {
			t.Fatal(err)
		}
		change := func(assignments ...string) error {
			_, err := c.tool.Change(t.Context(), "k", assignments...)
			return err
		}
		if err := change("how.priority=5", "how.time_limit=1m", "how.where.rack=a7"); err != nil {
			t.Fatal(err)
		}
		if s, err := job.FromCanonical(c.getJob("k").Spec); err != nil || s.How.Where != "rack=a7" {
			t.Errorf("how.where is %q, %v; want rack=a7", s.How.Where, err)
		}
		if err := change("how.where="); err != nil { // otherwise no worker could serve the job
			t.Fatal(err)
		}
		for _, bad := range []struct{ assignment, want string }{
			{"what.seed=3", `"what.seed" cannot change after the submission; allowed: how.queue`},
			{"how.store=/x", "cannot change"}, {"how.priority=5000", "how.priority is 5000"}, {"how.time_limit=0", `is "0"; want a time`}, {"how.workers.min=9", "want at most how.workers.max"},
			{"how.workers.max=0", "want 1 to 4096; how.workers.min is 1"},
		} {
			if err := change(bad.assignment); status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), bad.want) {
				t.Errorf("%s: %v, want %s", bad.assignment, err, bad.want)
			}
		}
		w := c.startWorker("w1")
		p := waitForMessage(w, (*rpcpb.AttachResponse).GetPrepare)
		w.send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Prepared{Prepared: &rpcpb.Prepared{JobId: p.JobId, DataDigest: strings.Repeat("ab", 32)}}})
		a := w.waitForAssign()
		spec, err := job.FromCanonical(c.getJob("k").Spec)
		if err != nil || spec.How.Priority != 5 || spec.What.DataDigest == "" {
			t.Errorf("spec %+v, %v; want priority 5 and the digest of the data", spec, err)
		}
		if again, err := c.tool.SubmitOnce(t.Context(), request); err != nil || !again.Existed {
			t.Errorf("the same submission after the change: %v, %v", again, err)
		}
		w.reportProgress(a, 1)
		<-time.After(50 * time.Second)
		if m := waitForMessage(w, (*rpcpb.AttachResponse).GetChange); m.Action != rpcpb.ChangeAction_CHANGE_ACTION_PAUSE {
			t.Errorf("change %v, want a pause after a minute", m)
		}
		commitCheckpoint(a, 2, testDigest("d"), false, true, w)
		if j := c.waitForState("k", rpcpb.JobState_JOB_STATE_PAUSED); !strings.HasSuffix(j.Reason, "it has had workers for how.time_limit, 1m0s") {
			t.Errorf("reason %q", j.Reason)
		}
		resume := func() error {
			_, err := c.tool.Control(t.Context(), "k", rpcpb.JobAction_JOB_ACTION_RESUME)
			return err
		}
		if err := resume(); err == nil || !strings.Contains(err.Error(), "how.time_limit=none") {
			t.Errorf("resumed at the limit with %v, want advice", err)
		}
		if err := errors.Join(change("how.time_limit=none"), resume()); err != nil {
			t.Error(err)
		}
		c.waitForState("k", rpcpb.JobState_JOB_STATE_RUNNING)
		c.checkInvariants()
	})
}

// TestChangedJobTakesNextTurn: a job that gets a new priority does not overtake the job that its
// owner already has there, although it is older.
func TestChangedJobTakesNextTurn(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		submit := func(key string, spec []byte) {
			if _, err := c.tool.Submit(t.Context(), &rpcpb.SubmitJobRequest{Key: key, Spec: spec}); err != nil {
				t.Fatal(err)
			}
		}
		alone := job.Workers{Min: 1, Max: 1}
		submit("changed", newSpec(t, func(s *job.Spec) {
			s.How.Workers = alone
			s.How.Priority = 1
		}))
		submit("waiting", newSpec(t, func(s *job.Spec) { s.How.Workers = alone }))
		if _, err := c.tool.Change(t.Context(), "changed", "how.priority=0"); err != nil {
			t.Fatal(err)
		}
		assigned := c.startWorker("w1").waitForAssign()
		if want := c.getJob("waiting").Id; assigned.JobId != want {
			t.Errorf("the worker got job %s, want %s", assigned.JobId, want)
		}
	})
}
