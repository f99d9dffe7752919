package worker

import (
	"sync/atomic"

	"github.com/ringleader-dev/ringleader"
)

// jobEnd knows after which step the job ends.
type jobEnd struct {
	stopAt  ringleader.Step
	replica *replica
	stopped atomic.Pointer[string] // why a validation ends the job; nil: none does
}

// lastStep returns the step after which the job ends: its last one, how.stop_at, or by what.stop.
func (e *jobEnd) lastStep() ringleader.Step {
	if e.stopped.Load() != nil {
		return e.replica.StateStep()
	}
	return e.replica.LastStep(e.stopAt)
}

// lastStepper is a jobEnd for those that only read it.
type lastStepper interface{ lastStep() ringleader.Step }
