package recovery

import (
	"context"
	"fmt"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/cluster/local"
)

// regroupWatch times the change from one generation to the next.
type regroupWatch struct {
	*bench
	before   ringleader.Generation
	lastStep time.Time // of the generation before
	faultAt  time.Time
	stalled  *local.Process // target that hangs or is disconnected; its messages do not count
	leaving  int            // members that the next generation lacks; the leader chooses them

	longest                time.Duration // time between two steps
	left, assigned, joined time.Time     // of the last member
}

// waitForSteps returns when all members that stay have completed a step of a new generation.
func (w *regroupWatch) waitForSteps(ctx context.Context) error {
	missing := map[*local.Process]bool{} // members without a step of a new generation
	for _, p := range w.gang {
		if p != w.stalled {
			missing[p] = true
		}
	}
	members, limit := len(missing), w.regroupLimit()
	deadline := time.After(limit)
	var end time.Time
	for len(missing) > w.leaving {
		before, beforeAt := w.completed, w.completedAt
		m, ok, err := w.nextMessage(ctx, deadline)
		if err != nil {
			return err
		}
		if !ok {
			stall := fmt.Errorf("%d of %d workers have made no step after generation %d within %v", len(missing), members, w.before, limit)
			return w.explainStall(ctx, stall)
		}
		if m.From == w.stalled {
			continue
		}
		if m.Name == "step" && m.Step > before {
			w.longest = max(w.longest, m.At.Sub(beforeAt))
		}
		w.recordTime(m)
		if m.Name == "step" && m.Generation > w.before {
			delete(missing, m.From)
			end = m.At
		}
	}
	w.trials = append(w.trials, w.divideTime(end))
	return nil
}

// regroupLimit includes the leader's wait for a lost holder of the state. That wait is rare, but
// correct: it follows if one of two members is lost in the middle of a comparison of their states.
func (b *bench) regroupLimit() time.Duration {
	return time.Duration(b.spec.How.Deadlines.Holder) + trialLimit
}

func (w *regroupWatch) recordTime(m local.Message) {
	switch {
	case m.Name == "left":
		w.left = m.At
	case m.Name == "assigned":
		w.assigned = m.At
	case m.Name == "joined":
		w.joined = m.At
	case m.Name == "step" && m.Generation <= w.before:
		w.lastStep = m.At
	}
}

// divideTime divides the time until end. A planned change begins after the last step of the old
// generation, and costs the longest time between two steps.
func (w *regroupWatch) divideTime(end time.Time) trial {
	begin, duration := w.faultAt, end.Sub(w.faultAt)
	if w.fault == "join" || w.fault == "drain" || w.fault == "shrink" {
		begin, duration = w.lastStep, w.longest
	}
	return trial{duration, Parts{
		Detection: w.left.Sub(begin).Seconds(),
		Decision:  w.assigned.Sub(w.left).Seconds(),
		Transfer:  w.joined.Sub(w.assigned).Seconds(),
		Redone:    end.Sub(w.joined).Seconds(),
	}}
}
