package coordinator

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// newHubRequest returns a program in the queue "ads" that needs the secret HF_TOKEN.
func newHubRequest(t *testing.T, key string) *rpcpb.SubmitJobRequest {
	return &rpcpb.SubmitJobRequest{Key: key, Spec: newSpec(t, func(s *job.Spec) {
		s.What.Program, s.What.Data = job.Program{File: "/train.py", Source: "pass", Examples: 64}, ""
		s.What.Model, s.What.Loss, s.What.Negatives = recspec.Model{}, recspec.Loss{}, recspec.Negatives{}
		s.How.Secrets, s.How.Queue = "HF_TOKEN", "ads"
	})}
}

// TestWaysBackIntoTheQueue: bo has a job in ads, whose secret is replaced after his token there is
// revoked. Whoever queues the job again, and however, it gets the new value only with a token of
// ads.
func TestWaysBackIntoTheQueue(t *testing.T) {
	const cancel, pause = rpcpb.JobAction_JOB_ACTION_CANCEL, rpcpb.JobAction_JOB_ACTION_PAUSE
	type way struct {
		stop  rpcpb.JobAction
		again func(*testing.T, *client.Client, *rpcpb.SubmitJobRequest) (*rpcpb.JobInfo, error)
	}
	for name, way := range map[string]way{
		"retry": {cancel, func(t *testing.T, by *client.Client, r *rpcpb.SubmitJobRequest) (*rpcpb.JobInfo, error) {
			return by.Retry(t.Context(), r.Key)
		}},
		"submit with retry": {cancel, func(t *testing.T, by *client.Client, r *rpcpb.SubmitJobRequest) (*rpcpb.JobInfo, error) {
			r.Retry = true
			return by.Submit(t.Context(), r)
		}},
		"resume": {pause, func(t *testing.T, by *client.Client, r *rpcpb.SubmitJobRequest) (*rpcpb.JobInfo, error) {
			return by.Control(t.Context(), r.Key, rpcpb.JobAction_JOB_ACTION_RESUME)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			testCluster(t, 1, func(t *testing.T, c *cluster) {
				ctx := t.Context()
				wantAnswer(t, c.tool.SetQueue(ctx, &rpcpb.Queue{Name: "ads"}), "")
				wantAnswer(t, c.tool.SetQueue(ctx, &rpcpb.Queue{Name: "search"}), "")
				for _, x := range []struct {
					name, queue string
					role        identity.Role
					gets        bool
				}{
					{"bo", "search", identity.Submitter, false}, {"bo", "", identity.Submitter, false},
					{"root", "", identity.Admin, false}, {"bo", "ads", identity.Submitter, true},
				} {
					wantAnswer(t, setHubToken(t, c.tool, "", "ads", "old"), "")
					former, token := c.person(identity.Submitter, "bo", "ads")
					request := newHubRequest(t, x.name+"-"+x.queue)
					j, err := former.Submit(ctx, request)
					wantAnswer(t, err, "")
					c.controlJob(j.Id, way.stop)
					wantAnswer(t, c.tool.RevokeToken(ctx, token.Serial, token.Name), "")
					wantAnswer(t, setHubToken(t, c.tool, "", "ads", "new"), "")
					by, _ := c.person(x.role, x.name, x.queue)
					_, err = way.again(t, by, request)
					leader := c.waitForLeader()
					sent := leader.packSecrets(leader.fsm.View().Job(j.Id))
					if got := sent.Values["HF_TOKEN"] == "new"; got != x.gets || (err == nil) != x.gets && x.role != identity.Admin {
						t.Errorf("%+v: error %v, and workers would get %v", x, err, sent)
					}
				}
				c.checkInvariants()
			})
		})
	}
}

// TestNamesakes: of two tokens with one name and different queues, neither destroys the other's
// work by accident. A person who has both still can.
func TestNamesakes(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		wantAnswer(t, c.tool.SetQueue(ctx, &rpcpb.Queue{Name: "ads"}), "")
		wantAnswer(t, c.tool.SetQueue(ctx, &rpcpb.Queue{Name: "vision"}), "")
		ads, _ := c.person(identity.Submitter, "nightly", "ads")
		vision, _ := c.person(identity.Submitter, "nightly", "vision")
		wantAnswer(t, setHubToken(t, vision, "", "", "of vision"), "")
		wantAnswer(t, setHubToken(t, vision, "", "", "replaced"), "")
		wantAnswer(t, setHubToken(t, ads, "", "", "of ads"), "queue vision")
		wantAnswer(t, ads.DeleteSecret(ctx, &rpcpb.DeleteSecretRequest{Name: "HF_TOKEN"}), "queue vision")
		j, err := ads.Submit(ctx, newHubRequest(t, "tune:lr=1"))
		wantAnswer(t, err, "")
		if events := c.getJob(j.Id).Events; !strings.Contains(events[len(events)-1].Text, "token for queue vision") {
			t.Errorf("the history does not say whose secret the job gets: %v", events)
		}
		for _, x := range []struct {
			cl      *client.Client
			s       client.Selection
			refusal string
		}{
			{vision, client.Selection{Owner: "nightly"}, "queue ads"}, {vision, client.Selection{Sweep: "tune"}, ""},
			{vision, client.Selection{Jobs: []string{"tune:lr=1"}}, ""}, {ads, client.Selection{Owner: "nightly"}, ""},
			{c.tool, client.Selection{Owner: "nightly"}, ""},
		} {
			_, err := x.cl.CancelJobs(ctx, x.s, true)
			if wantAnswer(t, err, x.refusal); (x.cl.DescribeNamesake(j) != "") != (x.cl == vision) {
				t.Errorf("%v: the warning is %q", x.s, x.cl.DescribeNamesake(j))
			}
		}
		c.controlJob(j.Id, rpcpb.JobAction_JOB_ACTION_CANCEL)
		for _, x := range []struct {
			s    client.Selection
			want string
		}{
			{client.Selection{Jobs: []string{"tune:lr=1"}}, "queue ads"}, {client.Selection{Sweep: "tune"}, "queue ads"},
			{client.Selection{Jobs: []string{"tune:lr=1"}, Owner: "nightly"}, "queue ads"}, {client.Selection{Jobs: []string{j.Id}}, ""},
		} {
			_, err := vision.PlanDeletion(ctx, x.s)
			wantAnswer(t, err, x.want)
		}
		wantAnswer(t, setHubToken(t, ads, "nightly", "", "of ads"), "")
	})
}

// TestOwnersAreNamed: an administrator learns whose job a key names, and ends the jobs of a person
// who is locked out.
func TestOwnersAreNamed(t *testing.T) {
	testDeletion(t, 1, 0, func(t *testing.T, c *storesCluster) {
		ctx := t.Context()
		bo, _ := c.person(identity.Submitter, "bo", "")
		his, ended := c.queueJob(bo, "test", "", nil), c.queueJob(c.ada, "old", "", nil)
		c.controlJob(ended, rpcpb.JobAction_JOB_ACTION_CANCEL)
		_, err := c.tool.Submit(ctx, &rpcpb.SubmitJobRequest{Key: "test", Spec: newSpec(t, func(s *job.Spec) { s.What.Seed++ })})
		wantAnswer(t, err, `belongs to "bo"`)
		c.queueJob(c.ada, "test", "", nil)
		c.queueJob(c.ada, "", "", nil)
		_, err = bo.CancelJobs(ctx, client.Selection{Owner: "ada"}, false)
		wantAnswer(t, err, `belongs to "ada"`)
		_, err = c.tool.CancelJobs(ctx, client.Selection{Owner: "eda"}, false)
		wantAnswer(t, err, "not found")
		wantAnswer(t, c.tool.LockOut(ctx, "ada"), "")
		if jobs, err := c.tool.CancelJobs(ctx, client.Selection{Owner: "ada"}, false); err != nil || len(jobs) != 2 || c.getJob(his).EndedMs != 0 {
			t.Errorf("cancelled %v, error %v; want the two of ada that had not ended", jobs, err)
		}
		_, err = c.tool.PlanDeletion(ctx, client.Selection{Owner: "ada"})
		wantAnswer(t, err, "want jobs or a sweep")
		_, err = c.tool.PlanDeletion(ctx, client.Selection{Jobs: []string{ended}, Owner: "bo"})
		wantAnswer(t, err, "not found")
		if plan, err := c.tool.PlanDeletion(ctx, client.Selection{Jobs: []string{"test"}, Owner: "ada"}); err != nil || plan[0].Owner != "ada" {
			t.Errorf("plan %v, error %v; want the job of ada", plan, err)
		}
	})
}
