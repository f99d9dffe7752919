package recovery

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/lab/inject"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

const (
	jobKey      = "recovery"
	steadySteps = 4 // that the gang completes undisturbed before each fault
	trialLimit  = 60 * time.Second
	leaderWatch = 3 * time.Second // how long steps are timed after the death of the leader
)

// bench runs one job on a cluster, with faults of one kind. All fields belong to one goroutine.
type bench struct {
	fault   string
	spec    job.Spec
	cluster *local.Cluster
	random  *rand.Rand

	gang        []*local.Process // the workers that should be members
	generation  ringleader.Generation
	completed   ringleader.Step // highest step that a member has completed in completedIn
	completedIn ringleader.Generation
	completedAt time.Time

	intervals []time.Duration // between completed steps, undisturbed
	grown     []time.Duration // the same, of the gang with a new worker
	trials    []trial
}

// trial is the result of one fault.
type trial struct {
	duration time.Duration
	parts    Parts
}

func measureFault(ctx context.Context, o Options, fault string, spec job.Spec, dir string, show *progress.Display) (report *Report, err error) {
	if fault == "join" {
		spec.How.Workers.Max = o.Workers + 1
	}
	c, err := local.New(local.Config{Dir: filepath.Join(dir, "cluster"), Logs: filepath.Join(dir, "logs"),
		Device: spec.How.Device, ISA: spec.What.ISA, Lab: fault == "partition"})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, c.Stop()) }()
	b := &bench{fault: fault, spec: spec, cluster: c, random: rand.New(rand.NewPCG(o.Seed, 0))}
	if err := b.startJob(ctx, o); err != nil {
		return nil, err
	}
	for i := range o.Trials {
		if err := b.measureSteps(ctx, &b.intervals); err != nil {
			return nil, err
		}
		if err := b.runTrial(ctx); err != nil {
			return nil, fmt.Errorf("trial %d: %w", i+1, err)
		}
		t := b.trials[i]
		show.Note(fmt.Sprintf("%s %d: %.3f s%s", fault, i+1, t.duration.Seconds(), t.parts))
	}
	if err := b.measureSteps(ctx, &b.intervals); err != nil {
		return nil, err
	}
	return b.makeReport(o), nil
}

func (b *bench) startJob(ctx context.Context, o Options) error {
	if err := b.cluster.Start(ctx, o.Coordinators, o.Workers); err != nil {
		return err
	}
	b.gang = slices.Clone(b.cluster.Workers)
	spec, err := job.Canonical(b.spec)
	if err != nil {
		return err
	}
	_, err = b.cluster.Client.Submit(ctx, &rpcpb.SubmitJobRequest{Key: jobKey, Spec: spec})
	return err
}

// addWorker starts one more worker.
func (b *bench) addWorker() error {
	w, err := b.cluster.StartWorker()
	if err == nil {
		b.gang = append(b.gang, w)
	}
	return err
}

// removeWorker removes a worker from the members that are waited for.
func (b *bench) removeWorker(w *local.Process) {
	b.gang = slices.DeleteFunc(b.gang, func(p *local.Process) bool { return p == w })
}

// nextMessage waits for the next message of a process, and records generations and steps. ok is
// false if the deadline came first.
func (b *bench) nextMessage(ctx context.Context, deadline <-chan time.Time) (m local.Message, ok bool, err error) {
	select {
	case m = <-b.cluster.Messages():
	case <-deadline:
		return m, false, nil
	case <-ctx.Done():
		return m, false, exitcode.With(exitcode.Interrupted, errors.New("interrupted"))
	}
	if err := m.CheckEnd(); err != nil {
		return m, false, err
	}
	b.recordProgress(m)
	return m, true, nil
}

// recordProgress follows the newest generation, also if it has gone back to a checkpoint.
func (b *bench) recordProgress(m local.Message) {
	isNewer := m.Generation > b.completedIn || m.Generation == b.completedIn && m.Step > b.completed
	switch {
	case m.Name == "joined":
		b.generation = max(b.generation, m.Generation)
	case m.Name == "step" && isNewer:
		b.completed, b.completedIn, b.completedAt = m.Step, m.Generation, m.At
	}
}

// measureSteps waits until the whole gang has completed some steps without a fault, and appends the
// times between them.
func (b *bench) measureSteps(ctx context.Context, times *[]time.Duration) error {
	deadline := time.After(trialLimit)
	var intervals []time.Duration
	var generation ringleader.Generation
	for len(intervals) < steadySteps {
		before, beforeAt := b.completed, b.completedAt
		m, ok, err := b.nextMessage(ctx, deadline)
		switch {
		case err != nil:
			return err
		case !ok:
			stall := fmt.Errorf("the gang has not made %d steps on %d workers within %v", steadySteps, len(b.gang), trialLimit)
			return b.explainStall(ctx, stall)
		case m.Name != "step" || m.Step <= before:
		case m.Size != len(b.gang) || m.Generation != generation:
			intervals, generation = nil, 0
			if m.Size == len(b.gang) {
				generation = m.Generation
			}
		default:
			intervals = append(intervals, m.At.Sub(beforeAt))
		}
	}
	*times = append(*times, intervals[1:]...) // the first step of a generation includes its start
	return nil
}

// runTrial injects the fault at a random moment of a step, measures its cost, and restores the
// gang.
func (b *bench) runTrial(ctx context.Context) error {
	moment := time.After(time.Duration(b.random.Float64() * float64(medianDuration(b.intervals))))
	for wait := true; wait; {
		var err error
		if _, wait, err = b.nextMessage(ctx, moment); err != nil {
			return err
		}
	}
	target := b.gang[b.random.IntN(len(b.gang))]
	w := regroupWatch{bench: b, before: b.generation, lastStep: b.completedAt, faultAt: time.Now()}
	if b.fault == "hang" || b.fault == "partition" {
		w.stalled = target
	}
	if b.fault == "shrink" {
		w.leaving = len(b.gang) / 2
	}
	restore, err := b.injectFault(ctx, target)
	if err != nil {
		return err
	}
	if b.fault == "leader" {
		err = b.watchSteps(ctx)
	} else {
		err = w.waitForSteps(ctx)
	}
	if err == nil && b.fault == "join" {
		err = b.measureSteps(ctx, &b.grown)
	}
	return errors.Join(err, restore())
}

// injectFault injects the fault, and returns the function that ends it.
func (b *bench) injectFault(ctx context.Context, target *local.Process) (restore func() error, err error) {
	switch b.fault {
	case "kill":
		b.removeWorker(target)
		return b.addWorker, target.Kill()
	case "hang":
		return func() error { return target.Signal(syscall.SIGCONT) }, target.Signal(syscall.SIGSTOP)
	case "partition":
		target.Send(inject.Disconnect)
		return func() error { target.Send(inject.Reconnect); return nil }, nil
	case "leader":
		leader, err := b.cluster.FindLeader(ctx)
		if err != nil {
			return nil, err
		}
		return func() error { return b.cluster.Replace(leader) }, leader.Kill()
	case "join":
		if err := b.addWorker(); err != nil {
			return nil, err
		}
		joiner := b.gang[len(b.gang)-1]
		return func() error { b.removeWorker(joiner); joiner.Drain(); return nil }, nil
	case "shrink":
		setMax := func(n int) error {
			_, err := b.cluster.Client.Change(ctx, jobKey, fmt.Sprint("how.workers.max=", n))
			return err
		}
		return func() error { return setMax(len(b.gang)) }, setMax(len(b.gang) - len(b.gang)/2)
	}
	b.removeWorker(target)
	target.Drain()
	return b.addWorker, nil
}

// watchSteps measures the longest time between two steps while there is no leader, and after.
func (b *bench) watchSteps(ctx context.Context) error {
	deadline := time.After(leaderWatch)
	longest := time.Duration(0)
	for {
		before, beforeAt := b.completed, b.completedAt
		m, ok, err := b.nextMessage(ctx, deadline)
		if err != nil {
			return err
		}
		if !ok {
			b.trials = append(b.trials, trial{duration: longest})
			return nil
		}
		if m.Name == "step" && m.Step > before {
			longest = max(longest, m.At.Sub(beforeAt))
		}
	}
}
