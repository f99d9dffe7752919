package training

import (
	"math"

	"github.com/ringleader-dev/ringleader/internal/ieee"
	"github.com/ringleader-dev/ringleader/job"
)

// Values of optimizer.schedule; the other is cosine.
const (
	scheduleConstant = "constant"
	scheduleLinear   = "linear"
)

// LearningRate returns the learning rate of the update from step to step+1, in a job of the given
// number of steps. The rate rises linearly to lr over the first warmup*steps updates. Then it stays
// (constant), or falls towards 0 along a line (linear) or half a cosine (cosine). The bits are the
// same on every machine.
func LearningRate(o job.Optimizer, step, steps int64) float64 {
	warm := int64(math.Ceil(float64(o.Warmup * float64(steps))))
	switch {
	case step < warm:
		return float64(o.LR*float64(step+1)) / float64(warm)
	case o.Schedule == scheduleConstant:
		return o.LR
	case step >= steps:
		return 0
	}
	done := float64(step-warm) / float64(steps-warm)
	if o.Schedule == scheduleLinear {
		return float64(o.LR * (1 - done))
	}
	return float64(o.LR * float64(.5*(1+ieee.CosTurn(done/2))))
}
