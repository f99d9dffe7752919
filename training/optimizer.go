package training

import (
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/exact"
	"github.com/ringleader-dev/ringleader/internal/ieee"
	"github.com/ringleader-dev/ringleader/job"
)

// scheduleConstant is a value of optimizer.schedule; the other is cosine.
const scheduleConstant = "constant"

// LearningRate returns the learning rate of the update from step to step+1, in a job of the given
// number of steps. The rate rises linearly to lr over the first warmup*steps updates. Then it stays
// (constant) or falls along half a cosine towards 0 (cosine). The bits are the same on every
// machine.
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
	return float64(o.LR * float64(.5*(1+ieee.CosTurn(done/2))))
}

// Optimizer applies AdamW to a flat vector of parameters. Adam is AdamW without weight decay.
type Optimizer struct {
	settings job.Optimizer
	size     int
	runs     []decayRun
}

// NewOptimizer returns the optimizer of a vector with these tensors.
func NewOptimizer(settings job.Optimizer, ts []Tensor) *Optimizer {
	return &Optimizer{settings, SizeOf(ts), decayRuns(ts)}
}

// State is what an update changes. The buffers have an element for each parameter.
type State struct {
	Params, Moment1, Moment2 device.F32
	Beta1Power, Beta2Power   float64 // running products beta^t in float64; 1 at step 0

	// Hashes has device.Hashes.Sums of each device.ChunkElements, of the last update only. The
	// parameters are the first words of the state.
	Hashes device.U64
}

// HashSums returns the number of elements of State.Hashes.
func (o *Optimizer) HashSums() int { return 2 * device.ChunkCount(o.size) }

// Update applies one update, from step to step+1 of steps. grad is the gradient of the mean loss:
// the sum over all shards, divided by the sum of their counts. Update clips it to the global norm
// optimizer.clip and returns the norm before clipping; the memory of grad keeps its values.
//
// If the norm is not finite, or a buffer has a wrong length, the state stays as it is. Failures of
// the device appear in its lanes' Sync. The bits do not depend on how parallelFor divides the work.
func (o *Optimizer) Update(
	parallelFor device.ParallelFor, s *State, grad device.F32, step, steps int64,
) (norm float64, err error) {
	for _, b := range []device.F32{s.Params, s.Moment1, s.Moment2, grad} {
		if b.N != o.size {
			return 0, fmt.Errorf("update parameters: a buffer of %d elements, want %d", b.N, o.size)
		}
	}
	if s.Hashes.N != o.HashSums() {
		return 0, fmt.Errorf("update parameters: room for %d sums of hashes, want %d", s.Hashes.N, o.HashSums())
	}
	set := &o.settings
	norm = euclideanNorm(parallelFor, grad)
	if math.IsNaN(norm) || math.IsInf(norm, 0) {
		return norm, fmt.Errorf("update parameters at step %d: norm of the gradient %g: want a finite one", step, norm)
	}
	s.Beta1Power = float64(s.Beta1Power * set.Beta1)
	s.Beta2Power = float64(s.Beta2Power * set.Beta2)
	a := device.AdamW{
		LR: float32(LearningRate(*set, step, steps)), Beta1: float32(set.Beta1),
		Beta2: float32(set.Beta2), Eps: float32(set.Eps),
		Correction1: float32(1 - s.Beta1Power), Correction2: float32(1 - s.Beta2Power),
		Scale: clipScale(norm, set.Clip),
	}
	parallelFor(o.size, func(l device.Lane, lo, hi int) {
		sums := s.Hashes.Slice(2*(lo/device.ChunkElements), 2*device.ChunkCount(hi))
		device.Zero(l, sums)
		for _, r := range o.runs {
			if lo, hi := max(lo, r.lo), min(hi, r.hi); lo < hi {
				a := a
				if r.decay {
					a.Decay = float32(set.WeightDecay)
				}
				l.AdamW(s.Params.Slice(lo, hi), s.Moment1.Slice(lo, hi), s.Moment2.Slice(lo, hi),
					grad.Slice(lo, hi), a, device.Hashes{First: uint64(lo), Size: uint64(o.size), Sums: sums})
			}
		}
	})
	return norm, nil
}

// euclideanNorm returns the norm of x. A chunk of all elements has the sum of all squares, and the
// other sums stay 0.
func euclideanNorm(parallelFor device.ParallelFor, x device.F32) float64 {
	squares := make([]float64, device.ChunkCount(x.N))
	parallelFor(x.N, func(l device.Lane, lo, hi int) { squares[lo/device.ChunkElements] = l.SquaredNorm(x.Slice(lo, hi)) })
	return math.Sqrt(exact.SumPairs(squares))
}

func clipScale(norm, clip float64) float32 {
	if clip == 0 || norm <= clip {
		return 1
	}
	return float32(clip / norm)
}

// decayRun is a range of elements with or without weight decay.
type decayRun struct {
	lo, hi int
	decay  bool
}

// decayRuns joins neighbouring tensors with the same decay.
func decayRuns(ts []Tensor) []decayRun {
	var runs []decayRun
	for _, t := range ts {
		end := t.Offset + t.Len()
		if n := len(runs); n > 0 && runs[n-1].decay == t.Decay {
			runs[n-1].hi = end
		} else {
			runs = append(runs, decayRun{t.Offset, end, t.Decay})
		}
	}
	return runs
}
