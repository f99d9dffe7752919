package curves

import (
	"github.com/ringleader-dev/ringleader"
)

// StepLoss is the mean loss over the users of one step.
type StepLoss struct {
	Step ringleader.Step
	Loss float64
}
