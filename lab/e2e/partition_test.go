package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestPartitionedLeader: the leader loses its connections to the other coordinators, but not those
// to workers and clients. The gang continues. Another coordinator leads, and executes each request
// once. The old leader refuses all requests until the partition ends, and then counts in the
// majority again.
func TestPartitionedLeader(t *testing.T) {
	slowtest.Mark(t)
	c := startCluster(t, true, 2, "--hold", "30,60,75")
	file := writeJob(t, 90)
	spec, _, err := open.Opener{}.LoadJob(t.Context(), file, nil)
	noError(t, err)
	spec.How.Store, spec.How.Workers = filepath.Join(t.TempDir(), "store"), job.Workers{Min: 2, Max: 3}
	text, err := job.Canonical(spec)
	noError(t, err)
	id := c.submitJob("train", text).Id
	c.awaitStep(30)

	old, conn, direct := c.atLeader(id)
	defer conn.Close()
	c.partition("partition", old)

	// The old leader may append a submission to its log, but cannot commit it.
	request := &rpcpb.SubmitJobRequest{Key: "once", Spec: waitingJob(t, 9)}
	wantRefusal(t, "submit", func(ctx context.Context) error { _, err := direct.SubmitJob(ctx, request); return err })
	c.releaseStep(30)
	c.awaitStep(60) // the gang needs no leader
	first, again := c.submitJob(request.Key, request.Spec), c.submitJob(request.Key, request.Spec)
	c.controlJob(first.Id, rpcpb.JobAction_JOB_ACTION_CANCEL)
	if jobs, err := c.Client.List(t.Context()); err != nil || len(jobs) != 2 || again.Id != first.Id {
		t.Errorf("jobs %v, %v; want the training job and %s, which was submitted three times (the third time: %s)", jobs, err, first.Id, again.Id)
	}

	// A worker joins during the partition.
	joiner, err := c.StartWorker("--hold", "75")
	noError(t, err)
	c.awaitEvent(c.Workers[0], "asked", 0)
	c.releaseStep(60)
	c.awaitEvent(joiner, "joined", 0)
	wantRefusal(t, "get", func(ctx context.Context) error {
		_, err := direct.GetJob(ctx, &rpcpb.GetJobRequest{Id: id})
		return err
	})
	wantRefusal(t, "list", func(ctx context.Context) error { _, err := direct.ListJobs(ctx, &rpcpb.ListJobsRequest{}); return err })
	if seen, err := direct.Cluster(t.Context(), &rpcpb.ClusterRequest{}); err != nil || seen.LeaderId == seen.SelfId {
		// each coordinator answers this request with what it knows
		t.Errorf("the old leader %s believes that %s leads (%v)", seen.GetSelfId(), seen.GetLeaderId(), err)
	}

	// The old leader and one other coordinator are a majority.
	c.partition("unite", old)
	third := slices.DeleteFunc(slices.Clone(c.Coordinators), func(p *local.Process) bool { return p == old })[0]
	c.partition("partition", third)
	c.controlJob(c.submitJob("", waitingJob(t, 9)).Id, rpcpb.JobAction_JOB_ACTION_CANCEL)
	c.partition("unite", third)

	c.awaitStep(75)
	c.releaseStep(75)
	end := c.awaitJob(id)
	if end.State != rpcpb.JobState_JOB_STATE_SUCCEEDED || len(end.Generations) != 2 || len(end.Generations[1].Members) != 3 {
		t.Errorf("the job is %v, generations %v; want it to succeed with two generations, the second of three workers", end.State, end.Generations)
	}
	c.awaitStep(90)
	for _, w := range c.Workers[:2] {
		if steps := c.steps[w]; len(steps) != 90 || steps[0] != 1 || steps[89] != 90 || !slices.IsSorted(steps) {
			t.Errorf("%s completed the steps %v; want each of 90 once", w.Name, steps)
		}
	}
	_, want := runLocal(t, file, "--workers", "2")
	if got := end.Checkpoints[len(end.Checkpoints)-1].StateDigest; got != want.StateDigest {
		t.Errorf("state digest %s, without faults %s", got, want.StateDigest)
	}
}

// awaitStep waits until all workers have completed a step.
func (c *testCluster) awaitStep(step ringleader.Step) {
	c.Helper()
	for _, w := range c.Workers {
		c.awaitEvent(w, "step", step)
	}
}

// releaseStep has all workers continue after a step in --hold.
func (c *testCluster) releaseStep(step ringleader.Step) {
	for _, w := range c.Workers {
		w.Send(fmt.Sprintf("release %d", step))
	}
}

// partition sends the order "partition" or "unite" to all coordinators, and returns when they have
// executed the order: it separates one coordinator from the others, or ends that.
func (c *testCluster) partition(order string, separated *local.Process) {
	c.Helper()
	address := c.addressOf(separated)
	others := slices.DeleteFunc(slices.Clone(c.Addresses), func(a string) bool { return a == address })
	for _, p := range c.Coordinators {
		if p == separated {
			p.Send(order + " " + strings.Join(others, ","))
		} else {
			p.Send(order + " " + address)
		}
	}
	for _, p := range c.Coordinators {
		c.awaitEvent(p, order, 0)
	}
}

// wantRefusal checks that a coordinator that does not lead refuses a call before the call times
// out.
func wantRefusal(t *testing.T, name string, call func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	if err := call(ctx); status.Code(err) != codes.Unavailable || ctx.Err() != nil {
		t.Errorf("%s at the old leader: %v; want a refusal", name, err)
	}
}
