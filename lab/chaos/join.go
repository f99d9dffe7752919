package chaos

import (
	"context"
	"fmt"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/lab/inject"
)

// gangState is what decides whether a waiting gang can hear of a new worker.
type gangState struct {
	start   ringleader.Step // at which its generation began
	isAsked bool            // it has been asked to change already
}

// followJoin handles the events on which the end of a join depends.
func (i *injector) followJoin(ctx context.Context, c *local.Cluster, m local.Message) error {
	switch m.Name {
	case "joined":
		i.gang = gangState{start: m.Step}
	case "asked":
		i.gang.isAsked = true
	}
	switch n := i.joining; {
	case n == nil:
	case m.Name == "attached" && m.From == n.joiner:
		n.at = m.At
		i.limitJoin(c)
		i.advanceDeafGang(c)
	case m.Name == "asked" && !n.at.IsZero(), m.Name == "assigned" && m.From == n.joiner:
		return i.finishJoin(ctx, c) // the gang knows of the worker
	}
	return nil
}

// advanceDeafGang lets the gang make one more step if it cannot hear of the joiner at this one.
// The leader asks a gang only once, and only after the report of its first step. A job without a
// program needs no such help, because its wait is short.
func (i *injector) advanceDeafGang(c *local.Cluster) {
	canHear := !i.gang.isAsked && i.step > i.gang.start+1
	if canHear || !i.waitsForProgram() || i.joining.joiner == nil || i.joining.at.IsZero() {
		return
	}
	next := i.step + 1
	for _, w := range c.Workers {
		w.Send(fmt.Sprintf("%s %d", inject.Hold, next))
	}
	i.releaseWorkers(c)
	i.release = append(i.release, next)
}

func (i *injector) waitsForProgram() bool { return !i.lenient && i.plan.Job.What.HasProgram() }

// limitJoin ends the wait for the gang to hear of a new worker, or of a job that takes one. A gang
// that is itself being replaced does not hear of it. A new worker first opens the job's program,
// and a short job would end meanwhile.
func (i *injector) limitJoin(c *local.Cluster) {
	joining, limit := i.joining, time.Second
	if i.waitsForProgram() {
		limit += time.Duration(i.plan.Job.How.Deadlines.Assemble)
	}
	c.After(limit, func(ctx context.Context) error {
		if i.joining != joining {
			return nil
		}
		return i.finishJoin(ctx, c)
	})
}

func (i *injector) finishJoin(ctx context.Context, c *local.Cluster) error {
	i.joining = nil
	return i.injectDue(ctx, c)
}
