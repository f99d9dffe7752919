package coordinator

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestFirstWorkerPinsTheData: a caller who cannot read the data submits a job without its digest. A
// worker reports the digest, and only then the job gets a generation. The same request still finds
// the job, and another one does not.
func TestFirstWorkerPinsTheData(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		open := newSpec(t, func(s *job.Spec) { s.What.DataDigest = "" })
		request := &rpcpb.SubmitJobRequest{Key: "k", Spec: open, ResumeUrl: "s3://runs/old", Unpinned: true}
		submit := func(r *rpcpb.SubmitJobRequest) (*rpcpb.SubmitJobResponse, error) {
			return c.tool.SubmitOnce(t.Context(), r)
		}
		if _, err := submit(&rpcpb.SubmitJobRequest{Spec: open}); err == nil {
			t.Error("a job without a digest was accepted from a caller who did not say so")
		}
		first, err := submit(request)
		if err != nil || first.Existed {
			t.Fatalf("submit: %v, existed %t", err, first.GetExisted())
		}
		w := c.startWorker("w1")
		p := waitForMessage(w, (*rpcpb.AttachResponse).GetPrepare)
		if !p.Pin || p.ResumeUrl != "s3://runs/old" {
			t.Fatalf("prepare %v, want a request for the digest and the checkpoint", p)
		}
		wantNoMessage(w, (*rpcpb.AttachResponse).GetAssign)
		digest := strings.Repeat("ab", 32)
		w.send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Prepared{Prepared: &rpcpb.Prepared{JobId: p.JobId, DataDigest: digest, ResumeUrl: "s3://runs/old/step-7", ResumeStep: 7}}})
		a := w.waitForAssign()
		spec, err := job.FromCanonical(a.Spec)
		if err != nil || spec.What.DataDigest != digest || a.ResumeStep != 7 || a.ResumeUrl != "s3://runs/old/step-7" {
			t.Errorf("assignment with digest %q, step %d from %s (%v)", spec.What.DataDigest, a.ResumeStep, a.ResumeUrl, err)
		}
		if j := c.getJob("k"); j.JobDigest != spec.What.Digest().String() {
			t.Errorf("job digest %s, want %s", j.JobDigest, spec.What.Digest())
		}
		if again, err := submit(request); err != nil || !again.Existed || again.Job.Id != p.JobId {
			t.Errorf("the same request: %v, %v; want job %s", again, err, p.JobId)
		}
		request.ResumeUrl = ""
		if _, err := submit(request); err == nil {
			t.Error("another request under the same key was accepted")
		}
		c.checkInvariants()
	})
}

// TestWorkerFindsResumePointDespiteDigest: a job that was read from the API has the digest of its
// data, but its submitter has still not looked at the run that it resumes.
func TestWorkerFindsResumePointDespiteDigest(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		request := &rpcpb.SubmitJobRequest{Spec: newSpec(t, func(*job.Spec) {}), ResumeUrl: "s3://runs/old", Unpinned: true}
		if _, err := c.tool.Submit(t.Context(), request); err != nil {
			t.Fatal(err)
		}
		if p := waitForMessage(c.startWorker("w1"), (*rpcpb.AttachResponse).GetPrepare); !p.Pin || p.ResumeUrl != request.ResumeUrl {
			t.Errorf("prepare %v, want a request for the checkpoint", p)
		}
	})
}

// TestCancelEndsPreparation: a worker stops opening a job that has ended, which may take hours.
func TestCancelEndsPreparation(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		j, err := c.tool.Submit(t.Context(), &rpcpb.SubmitJobRequest{Spec: newSpec(t, func(s *job.Spec) { s.What.DataDigest = "" }), Unpinned: true})
		if err != nil {
			t.Fatal(err)
		}
		w := c.startWorker("w1")
		waitForMessage(w, (*rpcpb.AttachResponse).GetPrepare)
		c.controlJob(j.Id, rpcpb.JobAction_JOB_ACTION_CANCEL)
		if r := waitForMessage(w, (*rpcpb.AttachResponse).GetRelease); r.JobId != j.Id {
			t.Errorf("release of %s, want %s", r.JobId, j.Id)
		}
	})
}

// TestUnreadableDataFailTheJob: if no worker can read the data, the submitter is told why.
func TestUnreadableDataFailTheJob(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		j, err := c.tool.Submit(t.Context(), &rpcpb.SubmitJobRequest{Spec: newSpec(t, func(s *job.Spec) { s.What.DataDigest = "" }), Unpinned: true})
		if err != nil {
			t.Fatal(err)
		}
		w := c.startWorker("w1")
		waitForMessage(w, (*rpcpb.AttachResponse).GetPrepare)
		w.send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Prepared{Prepared: &rpcpb.Prepared{JobId: j.Id, Error: "no data set is there"}}})
		if j := c.waitForState(j.Id, rpcpb.JobState_JOB_STATE_FAILED); !strings.Contains(j.Reason, "worker w1: no data set is there") {
			t.Errorf("reason %q", j.Reason)
		}
	})
}
