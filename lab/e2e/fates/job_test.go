package fates

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// steps is the length of most jobs. They write a checkpoint every 4 steps.
const steps = 10

// smallJob has the fields of all jobs. The model is smaller than that of the preset, because the
// race detector makes work on parameters ten times as slow.
var smallJob = []string{
	"what.data=data", "what.shards=6", "what.users_per_shard=2", fmt.Sprintf("what.steps=%d", steps),
	"what.model.preset=tiny", "what.model.width=16", "what.model.dim=16", "what.model.item_hidden=16",
	"how.store=store", "how.workers.max=3", "how.checkpoint.every=4",
}

// submitJob waits until n workers are attached, and submits a job. set changes its fields.
func (c *cluster) submitJob(n int, set ...string) *rpcpb.JobInfo {
	c.Helper()
	return c.submitRequest(n, &rpcpb.SubmitJobRequest{}, set...)
}

// submitResumedJob is submitJob for a job that begins with a checkpoint.
func (c *cluster) submitResumedJob(n int, from *rpcpb.CheckpointInfo, set ...string) *rpcpb.JobInfo {
	c.Helper()
	return c.submitRequest(n, &rpcpb.SubmitJobRequest{ResumeUrl: "store/" + from.Directory, ResumeStep: from.Step}, set...)
}

func (c *cluster) submitRequest(n int, req *rpcpb.SubmitJobRequest, set ...string) *rpcpb.JobInfo {
	c.Helper()
	c.waitFor(fmt.Sprintf("%d workers attached", n), func() bool { return c.countAttached() == n })
	spec, err := job.Parse([]byte("name: test"), home, slices.Concat(smallJob, []string{"what.data_digest=" + dataDigest}, c.set, set)...)
	if err != nil {
		c.Fatal(err)
	}
	canonical, err := job.Canonical(spec)
	if err != nil {
		c.Fatal(err)
	}
	req.Key, req.Spec = req.ResumeUrl+" "+strings.Join(set, " "), canonical
	j, err := c.tool.Submit(c.Context(), req)
	if err != nil {
		c.Fatal(err)
	}
	return j
}

func (c *cluster) controlJob(j *rpcpb.JobInfo, action rpcpb.JobAction) {
	c.Helper()
	if _, err := c.tool.Control(c.Context(), j.Id, action); err != nil {
		c.Fatal(err)
	}
}

// waitForState waits for a state of a job, and returns the job in that state.
func (c *cluster) waitForState(j *rpcpb.JobInfo, want rpcpb.JobState) *rpcpb.JobInfo {
	c.Helper()
	c.waitFor(fmt.Sprintf("job %s %s", j.Id, want), func() bool {
		now, err := c.tool.Get(c.Context(), j.Id)
		if err == nil {
			j = now
		}
		if j.State != want && (j.EndedMs != 0 || time.Since(time.UnixMilli(j.SubmittedMs)) > 50*time.Second) {
			c.Fatalf("job is %s: %s; want %s; history:\n%s", j.State, j.Reason, want, eventsOf(j))
		}
		return j.State == want
	})
	return j
}

// waitForSuccess waits until a job has succeeded, and returns it with the digest of its last state.
func (c *cluster) waitForSuccess(j *rpcpb.JobInfo) (*rpcpb.JobInfo, string) {
	c.Helper()
	j = c.waitForState(j, rpcpb.JobState_JOB_STATE_SUCCEEDED)
	last := newestCheckpoint(j)
	if last.Step != j.Steps || !last.Final {
		c.Errorf("the newest checkpoint is of step %d, final %v; want %d, true", last.Step, last.Final, j.Steps)
	}
	return j, last.StateDigest
}

func newestCheckpoint(j *rpcpb.JobInfo) *rpcpb.CheckpointInfo {
	return j.Checkpoints[len(j.Checkpoints)-1]
}

func newestGeneration(j *rpcpb.JobInfo) *rpcpb.GenerationInfo {
	return j.Generations[len(j.Generations)-1]
}

// eventsOf returns the history of a job, one event a line.
func eventsOf(j *rpcpb.JobInfo) string {
	var b strings.Builder
	for _, e := range j.Events {
		fmt.Fprintln(&b, e.Text)
	}
	return b.String()
}

// waitForEvent waits until a job's history contains a text.
func (c *cluster) waitForEvent(j *rpcpb.JobInfo, text string) {
	c.Helper()
	c.waitFor(fmt.Sprintf("%q in the job's history", text), func() bool {
		now, err := c.tool.Get(c.Context(), j.Id)
		return err == nil && strings.Contains(eventsOf(now), text)
	})
}

func (c *cluster) checkHistory(j *rpcpb.JobInfo, parts ...string) {
	c.Helper()
	for _, p := range parts {
		if !strings.Contains(eventsOf(j), p) {
			c.Errorf("no %q in the history:\n%s", p, eventsOf(j))
		}
	}
}

// finalDigest runs a job in a separate cluster, and returns the digest of its last state. set
// changes the fields of all jobs in the cluster.
func finalDigest(t *testing.T, set []string, run func(*cluster) *rpcpb.JobInfo) (digest string) {
	t.Helper()
	testCluster(t, func(c *cluster) {
		c.set = set
		_, digest = c.waitForSuccess(run(c))
	})
	return digest
}

// undisturbedDigest returns the digest of the last state of a job that one worker trains.
func undisturbedDigest(t *testing.T, set ...string) string {
	t.Helper()
	return finalDigest(t, set, oneWorker)
}

func oneWorker(c *cluster) *rpcpb.JobInfo { c.startWorker("w0"); return c.submitJob(1) }

func twoWorkers(c *cluster) *rpcpb.JobInfo {
	c.startWorkers([]string{"w0", "w1"})
	return c.submitJob(2)
}
