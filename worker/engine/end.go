package engine

import (
	"cmp"
	"math"

	"github.com/ringleader-dev/ringleader"
)

// Endless is the last step of a job whose state will tell its end: see training.Model.HasEnded.
const Endless ringleader.Step = math.MaxInt64

// LastStep returns the step after which a run ends: the job's last one, or stopAt if that is
// earlier and not 0. All members with the same state get the same answer.
func (e *Engine) LastStep(stopAt ringleader.Step) ringleader.Step {
	if step, why := e.FindStop(); why != "" {
		return step
	}
	if e.model.HasEnded == nil {
		return ringleader.LastStep(e.model.Steps, stopAt)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.step != NoState && e.model.HasEnded(e.scalars) {
		return e.step
	}
	return cmp.Or(stopAt, Endless)
}

// FindStop returns the step of a state at which the model has ended its training, and its reason.
// The reason is empty if the training goes on.
func (e *Engine) FindStop() (_ ringleader.Step, why string) {
	if e.model.Stopped == nil || e.model.Stopped() == "" {
		return 0, ""
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.step == NoState {
		return 0, ""
	}
	return e.step, e.model.Stopped()
}

// endsWithPass tells whether the update of this pass is the last one. The caller holds mu.
func (e *Engine) endsWithPass() bool {
	if e.model.HasEnded == nil {
		return false
	}
	next := e.scalars
	next.Positions = e.nextPositions()
	return e.model.HasEnded(next)
}
