package coordinator

import (
	"slices"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestRetentionContinuesAfterResume cancels a job and submits it again. Its retention must delete
// the checkpoints of the first submission, and those that another cluster has stored before.
func TestRetentionContinuesAfterResume(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		w := c.startWorker("w")
		first := c.submitJob("", newSpec(t, inOneStore))
		a := w.waitForAssign()
		commitCheckpoint(a, 10, "d10", false, false, w)
		commitCheckpoint(a, 20, "d20", false, false, w)
		c.controlJob(first.Id, rpcpb.JobAction_JOB_ACTION_CANCEL)
		w.reportLeft(a, 20, rpcpb.LeftReason_LEFT_REASON_PLANNED, "", "")
		c.waitForState(first.Id, rpcpb.JobState_JOB_STATE_CANCELLED)

		earlier := []*rpcpb.CheckpointInfo{{Step: 20, Directory: "step-00000020-d2000000"}, {Step: 5, Directory: "step-00000005-d5000000"}, {Step: 5, Directory: "../another"}}
		if _, err := c.tool.Submit(t.Context(), &rpcpb.SubmitJobRequest{Spec: newSpec(t, inOneStore), ResumeUrl: "/store/step-00000020-d2000000", ResumeStep: 20, Earlier: earlier}); err != nil {
			t.Fatal(err)
		}
		a = w.waitForAssign()
		for _, want := range []struct {
			step   int64
			digest string
			retire []string // keep is 2
		}{
			{30, "d30", []string{"step-00000005-d5000000", "step-00000010-d1000000"}},
			{40, "d40", []string{"step-00000020-d2000000"}},
		} {
			if got := commitCheckpoint(a, want.step, want.digest, false, false, w)[0].Retire; !slices.Equal(got, want.retire) {
				t.Errorf("the commit of step %d retires %v, want %v", want.step, got, want.retire)
			}
		}
	})
}

// TestBestOfAResumedRun: the job shows the checkpoint that its retention keeps.
func TestBestOfAResumedRun(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		w, last := c.startWorker("w"), new(rpcpb.JobInfo)
		request := &rpcpb.SubmitJobRequest{Spec: newSpec(t, func(s *job.Spec) {
			inOneStore(s)
			s.How.Checkpoint.Every, s.How.Checkpoint.Keep, s.How.Checkpoint.KeepBest, s.How.Evaluate.Every = 10, 1, 1, 10
		})}
		for _, step := range []int64{10, 20} {
			j, err := c.tool.Submit(t.Context(), request)
			if err != nil {
				t.Fatal(err)
			}
			a := w.waitForAssign()
			w.send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Evaluated{Evaluated: &rpcpb.Evaluated{
				JobId: j.Id, Generation: a.Generation, Step: step, Score: new(float64(-step)), Metric: &rpcpb.Metric{Name: "auc"}}}})
			commitCheckpoint(a, step, "d", false, false, w)
			c.controlJob(j.Id, rpcpb.JobAction_JOB_ACTION_CANCEL)
			w.reportLeft(a, step, rpcpb.LeftReason_LEFT_REASON_PLANNED, "", "")
			last = c.waitForState(j.Id, rpcpb.JobState_JOB_STATE_CANCELLED)
			request.ResumeUrl, request.ResumeStep = "/store/"+last.Checkpoints[0].Directory, step
		}
		if last.Best.GetStep() != 10 || len(last.Checkpoints) != 2 || last.Checkpoints[1].Step != 20 {
			t.Errorf("best %v of %v; want that of step 10, and the job's own", last.Best, last.Checkpoints)
		}
	})
}

// TestRetentionComparesOneMetric: an earlier submission's checkpoint with a lower score is deleted
// only if its score is of the same metric.
func TestRetentionComparesOneMetric(t *testing.T) {
	for metric, deleted := range map[string]int{"auc": 1, "accuracy": 0} {
		testCluster(t, 1, func(t *testing.T, c *cluster) {
			w, retired := c.startWorker("w"), []string(nil)
			for i, name := range []string{metric, "auc"} {
				j := c.submitJob("", newSpec(t, func(s *job.Spec) {
					inOneStore(s)
					s.How.Checkpoint.Every, s.How.Checkpoint.Keep, s.How.Checkpoint.KeepBest, s.How.Evaluate.Every = 10, 1, 1, 10
				}))
				a, step := w.waitForAssign(), int64(10+10*i)
				w.send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Evaluated{Evaluated: &rpcpb.Evaluated{
					JobId: j.Id, Generation: a.Generation, Step: step, Score: new(float64(i)), Metric: &rpcpb.Metric{Name: name}}}})
				retired = commitCheckpoint(a, step, "d", false, false, w)[0].Retire
				c.controlJob(j.Id, rpcpb.JobAction_JOB_ACTION_CANCEL)
				w.reportLeft(a, step, rpcpb.LeftReason_LEFT_REASON_PLANNED, "", "")
				c.waitForState(j.Id, rpcpb.JobState_JOB_STATE_CANCELLED)
			}
			if len(retired) != deleted {
				t.Errorf("after a job with %s, %q are deleted; want %d", metric, retired, deleted)
			}
		})
	}
}

// TestRetentionWaitsForEvaluation commits newer checkpoints while the best one is being evaluated.
func TestRetentionWaitsForEvaluation(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		w := c.startWorker("w")
		j := c.submitJob("", newSpec(t, func(s *job.Spec) {
			s.How.Workers = job.Workers{Min: 1, Max: 1}
			s.How.Checkpoint.Every, s.How.Checkpoint.Keep, s.How.Checkpoint.KeepBest, s.How.Evaluate.Every = 10, 1, 1, 10
		}))
		a := w.waitForAssign()
		evaluated := func(step int64, score *float64) {
			w.send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Evaluated{Evaluated: &rpcpb.Evaluated{JobId: a.JobId, Generation: a.Generation, Step: step, Text: "text", Score: score}}})
		}
		commitCheckpoint(a, 10, "d10", false, false, w)
		for _, step := range []int64{20, 30, 40} {
			evaluated(step, nil) // skipped
			commitCheckpoint(a, step, "d"+string(rune('0'+step/10)), false, false, w)
		}
		best := .9
		evaluated(10, &best)
		commitCheckpoint(a, 50, "d5", false, false, w)
		var steps []int64
		for _, cp := range c.getJob(j.Id).Checkpoints {
			steps = append(steps, cp.Step)
		}
		if !slices.Equal(steps, []int64{10, 50}) {
			t.Errorf("the checkpoints of steps %v are left, want 10 and 50", steps)
		}
	})
}

func TestElectionTimeout(t *testing.T) {
	const least = 200 * time.Millisecond
	for _, c := range []struct{ write, without, want time.Duration }{
		{time.Millisecond, 0, least},
		{100 * time.Millisecond, 0, 800 * time.Millisecond},
		{time.Millisecond, time.Minute, time.Second},
		{time.Minute, 0, maxElection},
	} {
		if got := electionTimeout(least, c.write, c.without); got != c.want {
			t.Errorf("writes of %v, %v without a leader: %v, want %v", c.write, c.without, got, c.want)
		}
	}
}

// TestMissingMetricDeletesNothing: evaluations without the job's metric cost no checkpoint, until
// a committed one has it.
func TestMissingMetricDeletesNothing(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		w := c.startWorker("w")
		c.submitJob("", newSpec(t, func(s *job.Spec) {
			s.How.Workers = job.Workers{Min: 1, Max: 1}
			s.How.Checkpoint.Every, s.How.Checkpoint.Keep, s.How.Checkpoint.KeepBest, s.How.Evaluate.Every = 10, 1, 1, 10
		}))
		a := w.waitForAssign()
		for i, score := range []*float64{nil, nil, nil, new(1.0), new(2.0)} {
			step := int64(10 + 10*i)
			w.send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Evaluated{Evaluated: &rpcpb.Evaluated{
				JobId: a.JobId, Generation: a.Generation, Step: step, Text: "text", Score: score}}})
			if retired := commitCheckpoint(a, step, "d", false, false, w)[0].Retire; (len(retired) > 0) != (i == 4) {
				t.Errorf("step %d with the score %v retires %q", step, score, retired)
			}
		}
	})
}
