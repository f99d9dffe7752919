package chaos

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/lab/chaos/internal/faulthttp"
	"github.com/ringleader-dev/ringleader/lab/inject"
)

// injector injects faults into a run. It implements local.Hook: workers wait at the step of each
// fault until the injector has injected it.
type injector struct {
	plan    *local.Plan
	server  *s3Server // that has the run's store; nil: another store
	lenient bool      // a fault without a target is reported, and no error

	machineSize int // see Schedule
	onePass     bool

	pending  []fault // in the order of their steps
	injected []*injection
	costs    []*local.FaultCost

	completed   ringleader.Step // highest step that a worker has completed
	completedAt time.Time
	waiting     map[*local.Process]local.Event // workers that wait at a step
	step        ringleader.Step                // at which faults are being injected
	release     []ringleader.Step              // steps of the faults that were injected there
	joining     *injection                     // the step waits until the gang knows of it
	gang        gangState
	// coordinators to restart, see restartCoordinators
	restarts   []int
	restarting bool

	damaged map[string]bool   // checkpoints that were damaged on purpose
	saved   map[string]string // by fault: the backup, or the folder of copies, that it returns to
	// What was saved when the last restore happened.
	beforeRestore map[string]string
}

// injection is a fault that was injected, and whose cost is being measured.
type injection struct {
	fault
	cost    *local.FaultCost
	at      time.Time
	joiner  *local.Process   // of the fault "join"
	request *faulthttp.Fault // waits for a request to the S3 server
	longest time.Duration    // time between two steps since a fault of coordinators
}

func newInjector(plan *local.Plan, faults []fault) *injector {
	return &injector{plan: plan, pending: addSavings(faults, plan.Resumed.Step), costs: []*local.FaultCost{},
		waiting: map[*local.Process]local.Event{}, damaged: map[string]bool{}, saved: map[string]string{}}
}

// WorkerFlags implements local.Hook: a worker that starts now waits at the steps of the pending
// faults.
func (i *injector) WorkerFlags() []string {
	var steps []string
	for _, f := range i.pending {
		steps = append(steps, strconv.FormatInt(int64(f.step), 10))
	}
	var flags []string
	if len(steps) > 0 {
		flags = []string{"--hold", strings.Join(slices.Compact(steps), ",")}
	}
	if i.machineSize > 0 {
		flags = append(flags, "--machine-size", strconv.Itoa(i.machineSize), "--one-pass="+strconv.FormatBool(i.onePass))
	}
	return flags
}

// HandleMessage implements local.Hook.
func (i *injector) HandleMessage(ctx context.Context, c *local.Cluster, m local.Message) error {
	switch {
	case m.Ended:
		delete(i.waiting, m.From)
	case m.Name == "step":
		return i.handleStep(ctx, c, m)
	default:
		return i.followJoin(ctx, c, m)
	}
	return nil
}

// handleStep measures the costs of earlier faults. When all members of the generation wait at the
// step of a fault, handleStep injects the fault.
func (i *injector) handleStep(ctx context.Context, c *local.Cluster, m local.Message) error {
	i.measureCosts(m)
	if m.Step > i.completed {
		i.completed, i.completedAt = m.Step, m.At
	}
	isHeld := slices.ContainsFunc(i.pending, func(f fault) bool { return f.step == m.Step })
	if !isHeld && !slices.Contains(i.release, m.Step) {
		return nil
	}
	i.waiting[m.From] = m.Event
	members := 0
	for _, e := range i.waiting {
		if e.Step == m.Step && e.Generation == m.Generation {
			members++
		}
	}
	if members < m.Size {
		return nil
	}
	i.step = m.Step
	if i.joining != nil {
		i.advanceDeafGang(c)
	}
	return i.injectDue(ctx, c)
}

// injectDue injects the faults that are due at the current step, and releases the workers. A fault
// of an earlier step is due too: if a generation ends at the step, the next one does not complete
// the step. After a fault "join" the others wait until the gang knows of the worker.
func (i *injector) injectDue(ctx context.Context, c *local.Cluster) error {
	for i.joining == nil && len(i.pending) > 0 && i.pending[0].step <= i.step {
		n := &injection{fault: i.pending[0], cost: &local.FaultCost{Fault: i.pending[0].spec}, at: time.Now()}
		i.pending, i.release = i.pending[1:], append(i.release, n.step)
		if n.isSaving {
			if err := i.saveCoordinators(ctx, c, n.fault); err != nil {
				return fmt.Errorf("--fault %q: save the coordinators' state: %w", n.spec, err)
			}
			continue
		}
		err := i.injectFault(ctx, c, n)
		switch {
		case err == nil:
			i.injected = append(i.injected, n)
			i.plan.Show.Note("fault " + n.spec)
		case errors.Is(err, errNoTarget) && i.lenient:
			n.cost.Missed = err.Error()
			i.plan.Show.Note("fault " + n.spec + " had no effect: " + n.cost.Missed)
		default:
			return fmt.Errorf("--fault %q had no effect: %w", n.spec, err)
		}
		i.costs = append(i.costs, n.cost)
	}
	if i.joining == nil {
		i.releaseWorkers(c)
	}
	return nil
}

func (i *injector) releaseWorkers(c *local.Cluster) {
	clear(i.waiting)
	for _, w := range c.Workers {
		for _, step := range i.release {
			w.Send(fmt.Sprintf("%s %d", inject.Release, step))
		}
	}
	i.release = nil
}

// measureCosts adds a completed step to the costs of the faults before it.
func (i *injector) measureCosts(m local.Message) {
	for _, n := range i.injected {
		switch {
		case n.target == targetLeader || n.target == targetCoordinators:
			if m.Step > i.completed && i.completedAt.Before(n.at.Add(5*time.Second)) {
				begin := i.completedAt
				if begin.Before(n.at) {
					begin = n.at
				}
				n.longest = max(n.longest, m.At.Sub(begin))
				n.cost.RecoverySeconds = roundSeconds(n.longest)
			}
		case n.cost.RecoverySeconds != nil:
		case n.joiner != nil && m.From != n.joiner:
		case m.Step > n.step:
			n.cost.RecoverySeconds = roundSeconds(m.At.Sub(n.at))
		}
	}
}

func roundSeconds(d time.Duration) *float64 {
	s := math.Round(d.Seconds()*1e4) / 1e4
	return &s
}

// FinishRun implements local.Hook. A run that succeeds before a fault had its effect is an error.
func (i *injector) FinishRun(report *local.Report, succeeded bool) error {
	report.Faults = i.costs
	for _, n := range i.injected {
		if n.request != nil && n.request.RequestCount() == 0 {
			n.cost.Missed = "the S3 server received no such request"
		}
	}
	if !succeeded || i.lenient {
		return nil
	}
	for _, n := range i.injected {
		if n.joiner != nil && n.cost.RecoverySeconds == nil {
			return fmt.Errorf("--fault %q had no effect: the job ended at step %d, before a step included the worker", n.spec, i.completed)
		}
	}
	if len(i.pending) > 0 {
		return fmt.Errorf("--fault %q had no effect: the job ended at step %d", i.pending[0].spec, i.completed)
	}
	return nil
}

// RunFaults runs a job and injects faults, which are values of --fault. Faults that cannot have an
// effect on the run are an error, both before and after it.
func RunFaults(ctx context.Context, opener open.Opener, o local.Options, specs []string, show *progress.Display) (*local.Report, error) {
	faults, err := parseFaults(specs)
	if err != nil {
		return local.NewReport(), exitcode.With(exitcode.Usage, err)
	}
	o.Joiners = countJoiners(faults)
	plan, err := local.NewPlan(ctx, opener, o, show)
	if err != nil {
		return local.NewReport(), err
	}
	if i := slices.IndexFunc(faults, func(f fault) bool { return f.target == targetServer }); i >= 0 {
		err = fmt.Errorf("--fault %q: the run has no S3 server of its own; ringleader chaos --store s3 has one", faults[i].spec)
	} else {
		err = checkFaults(faults, plan.Workers, plan.Resumed.Step, plan.Job.LastStep())
	}
	if err != nil {
		return local.NewReport(), exitcode.With(exitcode.Usage, err)
	}
	return plan.Run(ctx, newInjector(plan, faults))
}
