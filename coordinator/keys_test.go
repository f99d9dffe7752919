package coordinator

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestKeysBelongToPeople looks up the key of a job, and of its sweep, as more people use it.
func TestKeysBelongToPeople(t *testing.T) {
	testCluster(t, 3, func(t *testing.T, c *cluster) {
		const key = "tune:lr=1"
		ada, _ := c.person(identity.Submitter, "ada", "")
		bob, _ := c.person(identity.Submitter, "bob", "")
		eve, _ := c.person(identity.Submitter, "eve", "")
		request := &rpcpb.SubmitJobRequest{Key: key, Spec: newSpec(t, nil)}
		wantOwner := func(cl *client.Client, owner string) {
			t.Helper()
			j, err := cl.Get(t.Context(), key)
			list, listErr := cl.ListPage(t.Context(), &rpcpb.ListJobsRequest{Filter: &rpcpb.JobFilter{Sweep: "tune"}})
			if owner == "" {
				for _, err := range []error{err, listErr} {
					if err == nil || !strings.Contains(err.Error(), `["ada" "bob"]`) {
						t.Errorf("a key of two others: %v", err)
					}
				}
			} else if j.GetOwner() != owner || len(list.GetJobs()) != 1 || list.Jobs[0].Id != j.Id {
				t.Errorf("job %v (%v), sweep %v (%v); want those of %s", j, err, list, listErr, owner)
			}
		}
		wantSubmitted := func(cl *client.Client, owner string, existed bool) {
			t.Helper()
			if r, err := cl.SubmitOnce(t.Context(), request); err != nil || r.Job.Owner != owner || r.Existed != existed {
				t.Errorf("submitted %v, %v; want a job of %s, existed %t", r, err, owner, existed)
			}
		}
		wantSubmitted(ada, "ada", false)
		wantOwner(eve, "ada")
		wantSubmitted(c.tool, "ada", true)
		wantSubmitted(bob, "bob", false)
		c.stopNode(c.waitForLeader().Addr())
		for name, cl := range map[string]*client.Client{"ada": ada, "bob": bob} {
			wantSubmitted(cl, name, true)
			wantOwner(cl, name)
		}
		wantOwner(eve, "")
		his := client.Selection{Sweep: "tune", Owner: "bob"}
		if jobs, err := c.tool.CancelJobs(t.Context(), his, false); len(jobs) != 1 || jobs[0].Owner != "bob" {
			t.Errorf("his sweep is cancelled: %v, %v", jobs, err)
		}
		for cl, s := range map[*client.Client]client.Selection{c.tool: his, bob: {Sweep: "tune"}} {
			if plan, err := cl.PlanDeletion(t.Context(), s); len(plan) != 1 {
				t.Errorf("his sweep is deleted: %v, %v", plan, err)
			}
		}
		_, err := c.tool.Submit(t.Context(), request)
		c.wantCode("an administrator repeats one of two jobs", codes.InvalidArgument, err)
		c.waitForEqualReplicas()
		c.checkInvariants()
	})
}

// TestEarlierKeyIsShared: anyone who repeats a job of an earlier version unchanged finds it.
func TestEarlierKeyIsShared(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		bob, _ := c.person(identity.Submitter, "bob", "")
		c.submitEarlier("job-hers", "ada", "nightly", places{store: "/stores/job-hers"})
		request := &rpcpb.SubmitJobRequest{Key: "nightly", Spec: newSpec(t, func(s *job.Spec) { s.How.Store = "/stores/{id}" })}
		if j, err := bob.Submit(t.Context(), request); j.GetId() != "job-hers" {
			t.Errorf("the same job: %v, %v", j, err)
		}
		request.Retry = true
		_, err := bob.Submit(t.Context(), request)
		c.wantCode("he retries her job", codes.PermissionDenied, err)
		request.Spec = newSpec(t, func(s *job.Spec) { s.What.Seed++ })
		if existing, err := bob.Check(t.Context(), request); existing != nil || err != nil || c.waitForLeader().fsm.View().JobCount() != 1 {
			t.Errorf("the check of another job: %v, %v", existing, err)
		}
		if j, err := bob.Submit(t.Context(), request); j.GetOwner() != "bob" {
			t.Errorf("another job: %v, %v", j, err)
		}
	})
}
