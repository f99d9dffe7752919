package local

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/coordinator/history"
)

// maxRestarts is how often a run restarts a process without completing a new step in between.
const maxRestarts = 3

// errKeepsDying is the cause of a run's failure if restarts of a process do not help.
var errKeepsDying = errors.New("the run has not advanced")

// restartCount counts the restarts of a process since the run last completed a new step.
type restartCount struct {
	step  ringleader.Step // the highest completed step at those restarts
	count int
}

// handleEnd lets the run survive a process that has ended. A coordinator restarts with its log. A
// worker stays away while others can train: it may have died for lack of memory.
func (r *run) handleEnd(ctx context.Context, p *Process) error {
	if ctx.Err() != nil {
		return nil // a signal has reached all processes, and the run is about to stop
	}
	if !p.Dismissed {
		death := p.unexpectedEnd().Error()
		r.report.Deaths = append(r.report.Deaths, death)
		r.show.Note(death)
		if slices.Contains(r.cluster.Coordinators, p) {
			return r.restartProcess(p)
		}
		r.dead = append(r.dead, p)
	}
	return r.restartNeededWorkers()
}

// restartNeededWorkers restarts the dead workers if no worker is left, or if the job waits for them
// because they may hold its state. All restart together, since the leader waits for each holder.
func (r *run) restartNeededWorkers() error {
	// Process.Alive would be ahead of the messages, and so miss a death that is not yet in r.dead.
	isLeft := func(p *Process) bool { return !p.Dismissed && !slices.Contains(r.dead, p) }
	if len(r.dead) == 0 ||
		slices.ContainsFunc(r.cluster.Workers, isLeft) && r.job.GetReasonDetail().GetCause() != history.CauseHolders {
		return nil
	}
	var flags []string
	if r.hook != nil {
		flags = r.hook.WorkerFlags()
	}
	for _, p := range slices.Backward(r.dead) { // an error names the latest death
		if err := r.restartProcess(p, flags...); err != nil {
			return err
		}
	}
	r.dead = nil
	return nil
}

// restartProcess replaces a dead process, or returns an error if that has not helped before.
func (r *run) restartProcess(p *Process, workerFlags ...string) error {
	restarts := r.restarts[p.Name]
	if restarts.step != r.report.Steps {
		restarts = restartCount{step: r.report.Steps}
	}
	if restarts.count == maxRestarts {
		return fmt.Errorf("%w; %w beyond step %d in %d restarts of it; its log is %s",
			p.unexpectedEnd(), errKeepsDying, max(restarts.step, r.plan.Resumed.Step), maxRestarts, p.log)
	}
	restarts.count++
	r.restarts[p.Name] = restarts
	r.show.Note("restarting " + p.Name)
	return r.cluster.Replace(p, workerFlags...)
}
