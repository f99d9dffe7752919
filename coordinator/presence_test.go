package coordinator

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/coordinator/release"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// reportStep reports a step with a loss of its own, and with a speed.
func (f *fakeWorker) reportStep(a *rpcpb.Assign, step int64) {
	f.send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Progress{Progress: &rpcpb.Progress{
		JobId: a.JobId, Generation: a.Generation, Step: step, Loss: 1 / float64(step), StepSeconds: 1, UsersPerS: 8,
		TimeMs: time.Now().UnixMilli(),
	}}})
}

func (c *cluster) waitForAgreement() {
	c.waitFor("an agreed version", func() bool { return c.waitForLeader().hasAgreedOn(release.Own) })
}

// restartNodes stops all coordinators, calls meanwhile, and starts them again.
func (c *cluster) restartNodes(meanwhile func()) {
	for _, p := range c.peers {
		c.stopNode(p)
	}
	meanwhile()
	for _, p := range c.peers {
		c.startNode(p)
	}
	c.waitForLeader()
}

func (c *cluster) sumUsage() (sum time.Duration) {
	rows, err := c.tool.Usage(c.t.Context(), "", "")
	if err != nil {
		c.t.Fatal(err)
	}
	for _, u := range rows {
		sum += time.Duration(u.DeviceMs) * time.Millisecond
	}
	return sum
}

// livedGang plays the gang of one job, and measures for how long its processes have been members.
type livedGang struct {
	*cluster
	size     int
	members  []*fakeWorker
	assigned *rpcpb.Assign // nil while members are missing
	step     int64
	started  int
	joined   map[*fakeWorker]time.Time
	lived    time.Duration // of the processes that were killed
}

// complete starts the missing members, with a new id or with that of a killed one.
func (g *livedGang) complete(reusesID bool) {
	for len(g.members) < g.size {
		g.started++
		id := fmt.Sprint("w", g.started)
		for _, old := range g.fakes {
			if reusesID && !slices.ContainsFunc(g.members, func(m *fakeWorker) bool { return m.id == old.id }) {
				id = old.id
			}
		}
		g.members = append(g.members, g.startWorkerProcess(id, fmt.Sprint("process-", g.started)))
	}
	for _, f := range g.members {
		g.assigned = f.waitForAssign()
		if g.joined[f].IsZero() {
			g.joined[f] = time.Now()
		}
	}
	g.step = g.assigned.ResumeStep
}

// passTime makes a step each second, if the gang is whole.
func (g *livedGang) passTime(seconds int) {
	for range seconds {
		<-time.After(time.Second)
		if g.assigned != nil {
			g.step++
			for _, f := range g.members { // the leader hears only rank 0
				f.reportStep(g.assigned, g.step)
			}
		}
	}
}

func (g *livedGang) kill(i int) {
	dead := g.members[i]
	g.lived += time.Since(g.joined[dead])
	dead.kill()
	g.members = slices.Delete(g.members, i, i+1)
	for _, f := range g.members {
		f.reportLeft(g.assigned, g.step, rpcpb.LeftReason_LEFT_REASON_FAULT, dead.id, "connection reset")
	}
	g.assigned = nil
}

func (g *livedGang) sumLifetimes() time.Duration {
	sum := g.lived
	for _, f := range g.members {
		sum += time.Since(g.joined[f])
	}
	return sum
}

// TestUsageFollowsLifetimes compares the usage with the time for which processes were members,
// through drawn kills, changes of leader and outages.
func TestUsageFollowsLifetimes(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			if seed > 0 {
				slowtest.Mark(t)
			}
			testCluster(t, 3, func(t *testing.T, c *cluster) { checkLifetimes(t, c, seed) })
		})
	}
}

func checkLifetimes(t *testing.T, c *cluster, seed uint64) {
	rnd := rand.New(rand.NewPCG(seed, 1))
	c.waitForAgreement()
	g := &livedGang{cluster: c, size: 1 + int(seed%2), joined: map[*fakeWorker]time.Time{}}
	c.submitJob("", newSpec(t, func(s *job.Spec) {
		s.How.Workers, s.How.Deadlines.Holder = job.Workers{Min: g.size, Max: g.size}, job.Duration(5*time.Second)
	}))
	g.complete(false)
	var unseen time.Duration // may be missing: nobody has seen these deaths
	check := func(when string) {
		t.Helper()
		got, want := c.sumUsage(), g.sumLifetimes()
		if got > want+time.Second || got < want-unseen-2*time.Second {
			t.Fatalf("%s: usage %v, want %v, or up to %v less", when, got, want, unseen)
		}
	}
	changeLeader := func() {
		old := c.waitForLeader().Addr()
		c.stopNode(old)
		c.waitForLeader()
		c.startNode(old)
	}
	for _, fault := range rnd.Perm(4) {
		g.passTime(3 + rnd.IntN(25))
		victim := rnd.IntN(g.size)
		switch fault {
		case 0:
			g.kill(victim)
		case 1:
			changeLeader()
			g.passTime(5)
			g.kill(victim)
			g.passTime(3)
			changeLeader()
		case 2:
			c.restartNodes(func() { g.kill(victim); g.passTime(70) })
			unseen += markEvery
		case 3: // the worker trains on, so its time counts
			c.net.Cut(g.members[victim].id, true)
			<-time.After(65 * time.Second)
			c.net.Cut(g.members[victim].id, false)
			c.waitFor("the worker is back", func() bool { return countAttached(c) == g.size })
			g.passTime(2)
			check("after a partition")
			for _, f := range g.members {
				f.mu.Lock()
				f.got = nil // the new stream has repeated the assignment
				f.mu.Unlock()
			}
			continue
		}
		if rnd.IntN(3) > 0 {
			g.passTime(4 + rnd.IntN(20))
			check(fmt.Sprint("while the job waits after fault ", fault))
		}
		for _, f := range g.members {
			f.mu.Lock()
			f.got = nil
			f.mu.Unlock()
		}
		g.complete(rnd.IntN(2) == 0)
		g.passTime(3)
		check(fmt.Sprint("after fault ", fault))
	}
	c.waitForEqualReplicas()
	c.checkInvariants()
}

// TestJobWithoutItsLastWorker looks at a job whose only worker is killed or drained, also after a
// restart of the coordinator.
func TestJobWithoutItsLastWorker(t *testing.T) {
	for _, cause := range []string{history.CauseLost, history.CauseDrained} {
		t.Run(cause, func(t *testing.T) {
			testCluster(t, 1, func(t *testing.T, c *cluster) { checkLastWorker(t, c, cause) })
		})
	}
}

func checkLastWorker(t *testing.T, c *cluster, cause string) {
	c.waitForAgreement()
	w, id := c.startWorker("w"), c.submitJob("", newSpec(t, nil)).Id
	a := w.waitForAssign()
	w.reportStep(a, 10)
	commitCheckpoint(a, 10, "d", false, false, w)
	c.waitFor("a speed", func() bool { return c.getJob(id).Progress.GetUsersPerS() > 0 })
	if cause == history.CauseLost {
		w.kill()
	} else {
		if err := c.tool.Drain(t.Context(), "w"); err != nil {
			t.Fatal(err)
		}
		w.reportLeft(a, 10, rpcpb.LeftReason_LEFT_REASON_PLANNED, "", "")
		waitForMessage(w, (*rpcpb.AttachResponse).GetRelease)
		w.close()
	}
	<-time.After(3 * time.Second)
	check := func() {
		t.Helper()
		j := c.getJob(id)
		if d := j.Events[len(j.Events)-1].Detail; d.Kind != history.KindWorkerGone || d.Cause != cause || d.Worker != "w" {
			t.Errorf("the history is %v", j.Events)
		}
		if p := j.Progress; j.ReasonDetail.Kind != history.KindWaiting || p.Step != 10 || p.UsersPerS+p.StepSeconds > 0 || len(j.Generations[0].Absent) != 1 {
			t.Errorf("reason %q, progress %v, generations %v", j.Reason, p, j.Generations)
		}
		if queues, err := c.tool.ListQueues(t.Context()); err != nil || queues[0].Running != 0 || queues[0].Waiting != 1 || queues[0].Quotas[0].Used != 0 {
			t.Errorf("queues %v, error %v", queues, err)
		}
		if info, err := c.tool.Cluster(t.Context()); err != nil || info.Workers[0].JobId != "" || info.Workers[0].Drained != (cause == history.CauseDrained) {
			t.Errorf("workers %v, error %v", info.GetWorkers(), err)
		}
	}
	check()
	c.restartNodes(func() {})
	check()
	next := c.startWorker("next")
	if cause == history.CauseLost {
		<-time.After(time.Minute) // the lost worker may still come back with the state
	}
	next.waitForAssign()
	if reason := c.getJob(id).Reason; !strings.HasPrefix(reason, "worker w "+cause) {
		t.Errorf("the next generation says %q", reason)
	}
}

// TestEarlierCoordinatorHoldsTheVersionBack: it would ignore the entries of this release.
func TestEarlierCoordinatorHoldsTheVersionBack(t *testing.T) {
	testConfiguredCluster(t, 3, func(cfg *Config) {
		if strings.HasSuffix(cfg.Bind, "7003") {
			cfg.logVersion = release.Oldest.LogVersion()
		}
	}, func(t *testing.T, c *cluster) {
		c.waitFor("three members", func() bool { return len(c.waitForLeader().node.ListMemberAddresses()) == 3 })
		c.waitFor("the last release's version", func() bool { return c.waitForLeader().hasAgreedOn(release.Oldest) })
		if c.waitForLeader().hasAgreedOn(release.Own) {
			t.Fatal("the coordinators have agreed on this version")
		}
	})
}

// TestEndedJobLooksTheSameAfterRestart ends a job in each way, between two marks of its progress.
func TestEndedJobLooksTheSameAfterRestart(t *testing.T) {
	const last = 257
	for name, end := range map[string]func(*cluster, *fakeWorker, *rpcpb.Assign){
		"stopped early": func(_ *cluster, w *fakeWorker, a *rpcpb.Assign) { commitCheckpoint(a, last, "d", true, false, w) },
		"failed": func(_ *cluster, w *fakeWorker, a *rpcpb.Assign) {
			w.send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_JobFailed{JobFailed: &rpcpb.JobFailed{JobId: a.JobId, Generation: a.Generation, Error: "bad"}}})
		},
		"cancelled": func(c *cluster, w *fakeWorker, a *rpcpb.Assign) {
			c.controlJob(a.JobId, rpcpb.JobAction_JOB_ACTION_CANCEL)
			commitCheckpoint(a, last, "d", false, true, w)
			w.reportLeft(a, last, rpcpb.LeftReason_LEFT_REASON_PLANNED, "", "")
		},
		"cancelled in a pause": func(c *cluster, w *fakeWorker, a *rpcpb.Assign) {
			c.controlJob(a.JobId, rpcpb.JobAction_JOB_ACTION_PAUSE)
			commitCheckpoint(a, last, "d", false, true, w)
			<-time.After(time.Second)
			c.controlJob(a.JobId, rpcpb.JobAction_JOB_ACTION_CANCEL)
			if j := c.getJob(a.JobId); j.EndedMs-j.Generations[0].EndedMs < 1000 {
				c.t.Errorf("the generation lasts through the pause: %v", j)
			}
		},
		"cancelled after a kill": func(c *cluster, w *fakeWorker, a *rpcpb.Assign) {
			w.kill()
			c.controlJob(a.JobId, rpcpb.JobAction_JOB_ACTION_CANCEL)
		},
	} {
		t.Run(name, func(t *testing.T) {
			testCluster(t, 1, func(t *testing.T, c *cluster) {
				c.waitForAgreement()
				w, id := c.startWorker("w"), c.submitJob("", newSpec(t, func(s *job.Spec) { s.What.Steps = 1000 })).Id
				a := w.waitForAssign()
				for step := range int64(last) {
					w.reportStep(a, step+1)
					<-time.After(70 * time.Millisecond) // quicker reports are merged
				}
				c.waitFor("the last step", func() bool { return c.getJob(id).Progress.GetStep() == last })
				end(c, w, a)
				c.waitFor("the end", func() bool { return c.getJob(id).EndedMs > 0 })
				look := func() (*rpcpb.GetJobResponse, *rpcpb.ListJobsResponse) {
					got, err := c.tool.GetCurve(t.Context(), id)
					list, listErr := c.tool.ListPage(t.Context(), &rpcpb.ListJobsRequest{Limit: 1})
					if err != nil || listErr != nil {
						t.Fatal(err, listErr)
					}
					return got, list
				}
				got, list := look()
				if p, n := got.Job.Progress, len(got.Curve); p.Step != last || p.Loss != 1./last || n != maxSketch || got.Curve[n-1].Step != last || len(list.Jobs[0].Losses) != maxListed {
					t.Errorf("progress %v, %d points up to %v, %d losses", p, n, got.Curve[n-1], len(list.Jobs[0].Losses))
				}
				c.restartNodes(func() {})
				if again, listAgain := look(); !proto.Equal(again, got) || !proto.Equal(listAgain, list) {
					t.Errorf("before the restart:\n%v\n%v\nafter it:\n%v\n%v", got, list, again, listAgain)
				}
			})
		})
	}
}
