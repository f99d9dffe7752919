package chaos

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// testRun is a run of three workers without processes.
type testRun struct {
	*testing.T
	*injector
	cluster *local.Cluster
	began   time.Time
}

func startRun(t *testing.T, specs ...string) *testRun {
	t.Helper()
	plan := &local.Plan{Show: progress.New(io.Discard, false, time.Now)}
	workers := []*local.Process{{Name: "worker-0"}, {Name: "worker-1"}, {Name: "worker-2"}}
	return &testRun{t, newInjector(plan, mustParse(t, specs...)), &local.Cluster{Workers: workers}, time.Now()}
}

// completeStep has a worker report a step.
func (r *testRun) completeStep(worker int, at time.Duration, e local.Event) {
	r.Helper()
	e.Name = "step"
	noError(r.T, r.HandleMessage(r.Context(), r.cluster, local.Message{Event: e, From: r.cluster.Workers[worker], At: r.began.Add(at)}))
}

// TestCosts: a fault costs the time to the next completed step, a worker that joins the time to its
// first step, and a lost leader the longest step of the five seconds after the loss.
func TestCosts(t *testing.T) {
	r := startRun(t)
	r.completeStep(0, 0, local.Event{Step: 5})
	addFault := func(kind, target string, joiner *local.Process) *local.FaultCost {
		n := &injection{fault: fault{kind: kind, target: target, step: 5}, cost: &local.FaultCost{}, at: r.began, joiner: joiner}
		r.injected = append(r.injected, n)
		return n.cost
	}
	kill, join, leader := addFault("kill", targetWorker, nil), addFault("join", targetWorker, r.cluster.Workers[2]), addFault("kill", targetLeader, nil)
	r.completeStep(1, 10*time.Millisecond, local.Event{Step: 5}) // not a new step
	r.completeStep(0, 300*time.Millisecond, local.Event{Step: 6})
	r.completeStep(1, 1300*time.Millisecond, local.Event{Step: 7})
	r.completeStep(2, 1500*time.Millisecond, local.Event{Step: 8})
	r.completeStep(0, 6500*time.Millisecond, local.Event{Step: 9})
	r.completeStep(0, 20*time.Second, local.Event{Step: 10}) // long after the faults
	for name, c := range map[string]struct {
		cost *local.FaultCost
		want float64
	}{"kill": {kill, .3}, "join": {join, 1.5}, "leader": {leader, 5}} {
		if got := c.cost.RecoverySeconds; got == nil || *got != c.want {
			t.Errorf("%s cost %v s, want %v", name, c.cost.Recovery(), c.want)
		}
	}
}

// TestInjectAtStep: a fault is injected when all members of the generation wait at its step.
func TestInjectAtStep(t *testing.T) {
	r := startRun(t, "drain:worker:1@5", "flip:worker:0@7")
	if got := r.WorkerFlags(); !slices.Equal(got, []string{"--hold", "5,7"}) {
		t.Errorf("workers start with %q, want the steps 5 and 7", got)
	}
	r.completeStep(0, 0, local.Event{Step: 5, Size: 3, Generation: 1})
	r.completeStep(1, 0, local.Event{Step: 5, Size: 3, Generation: 1})
	r.completeStep(2, 0, local.Event{Step: 4, Size: 3, Generation: 1})
	r.completeStep(2, 0, local.Event{Step: 5, Size: 2, Generation: 2}) // another generation
	if len(r.waiting) != 3 || len(r.injected) != 0 {
		t.Fatalf("%d workers wait, and %d faults were injected: want 3, and none", len(r.waiting), len(r.injected))
	}
	r.completeStep(2, 0, local.Event{Step: 5, Size: 3, Generation: 1})
	if len(r.waiting) != 0 || len(r.injected) != 1 || !r.cluster.Workers[1].Dismissed {
		t.Errorf("%d workers wait, and %d faults were injected: want none, and worker 1 drained", len(r.waiting), len(r.injected))
	}
	if got := r.WorkerFlags(); !slices.Equal(got, []string{"--hold", "7"}) {
		t.Errorf("a new worker starts with %q, want step 7", got)
	}
	report := local.NewReport()
	if err := r.FinishRun(report, true); err == nil || !strings.Contains(err.Error(), "flip:worker:0@7") || len(report.Faults) != 1 {
		t.Errorf("the run ends before step 7: %v, %+v; want an error", err, report.Faults)
	}
}

// TestNoTarget: only chaos accepts a fault that can have no effect.
func TestNoTarget(t *testing.T) {
	var verified, ranking job.Spec
	verified.How.Verify.Every = 1
	ranking.How.Verify.Every, ranking.What.Task = 1, recspec.TaskRank
	for _, c := range []struct {
		fault   string
		members int
		job     job.Spec
		want    string // empty: the fault has an effect
	}{
		{"flip:worker:0@7", 1, verified, "no other member"},
		{"flip:worker:0@7", 2, ranking, ""},
		{"false-gradient:worker:0@7", 2, job.Spec{}, "how.verify.every is not 1"},
		{"false-gradient:worker:0@7", 2, ranking, "what.task is rank"},
		{"false-gradient:worker:0@7", 2, verified, ""},
	} {
		for _, lenient := range []bool{true, false} {
			r := startRun(t, c.fault)
			r.lenient, r.plan.Job = lenient, c.job
			var err error
			for _, w := range r.cluster.Workers[:c.members] {
				err = r.HandleMessage(t.Context(), r.cluster, local.Message{Event: local.Event{Name: "step", Step: 7, Size: c.members}, From: w, At: r.began})
			}
			if (err == nil) != (lenient || c.want == "") {
				t.Errorf("%s, lenient %v: %v", c.fault, lenient, err)
			}
			if lenient && (!strings.Contains(r.costs[0].Missed, c.want) || c.want == "" && r.costs[0].Missed != "") {
				t.Errorf("%s: missed %q, want %q", c.fault, r.costs[0].Missed, c.want)
			}
		}
	}
}
