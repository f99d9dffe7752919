package training

import (
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// Optimizer updates a flat vector of parameters with one of these rules:
//
//   - adamw: torch.optim.AdamW. adam is adamw without weight decay.
//   - sgd: torch.optim.SGD, without dampening.
//   - lion: Chen et al., "Symbolic Discovery of Optimization Algorithms", arXiv:2302.06675.
type Optimizer struct {
	settings job.Optimizer
	size     int
	runs     []settingsRun
}

// NewOptimizer returns the optimizer of a vector with these tensors. It returns a *JobError if a
// group of the settings matches no tensor.
func NewOptimizer(settings job.Optimizer, ts []Tensor) (*Optimizer, error) {
	runs, err := findRuns(settings, ts)
	if err != nil {
		return nil, &JobError{Err: err}
	}
	return &Optimizer{settings, SizeOf(ts), runs}, nil
}

// State is what an update changes. The buffers have an element for each parameter. Only Adam and
// AdamW change Moment2 and the powers; for the others Moment2 must be 0, or empty.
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
	if err := o.checkLengths(s, grad); err != nil {
		return 0, err
	}
	norm = euclideanNorm(parallelFor, grad)
	return norm, o.UpdateWithNorm(parallelFor, s, grad, norm, step, steps)
}

func (o *Optimizer) checkLengths(s *State, grad device.F32) error {
	buffers := []device.F32{s.Params, s.Moment1, grad}
	if o.settings.IsAdam() || s.Moment2.N > 0 {
		buffers = append(buffers, s.Moment2)
	}
	for _, b := range buffers {
		if b.N != o.size {
			return fmt.Errorf("update parameters: a buffer of %d elements, want %d", b.N, o.size)
		}
	}
	if s.Hashes.N != o.HashSums() {
		return fmt.Errorf("update parameters: room for %d sums of hashes, want %d", s.Hashes.N, o.HashSums())
	}
	return nil
}

// UpdateWithNorm is Update for a caller that knows the norm of grad: the square root of
// exact.SquaredNorm. It saves a pass over grad.
func (o *Optimizer) UpdateWithNorm(
	parallelFor device.ParallelFor, s *State, grad device.F32, norm float64, step, steps int64,
) error {
	if err := o.checkLengths(s, grad); err != nil {
		return err
	}
	runs, err := o.PlanUpdate(s, norm, step, steps)
	if err != nil {
		return err
	}
	parallelFor(o.size, func(l device.Lane, lo, hi int) {
		sums := s.Hashes.Slice(2*(lo/device.ChunkElements), 2*device.ChunkCount(hi))
		device.Zero(l, sums)
		for i := range runs {
			r := &runs[i]
			lo, hi := max(lo, r.Lo), min(hi, r.Hi)
			if lo >= hi {
				continue
			}
			p, m, g := s.Params.Slice(lo, hi), s.Moment1.Slice(lo, hi), grad.Slice(lo, hi)
			hashes := device.Hashes{First: uint64(lo), Size: uint64(o.size), Sums: sums}
			if o.settings.IsAdam() {
				l.AdamW(p, m, s.Moment2.Slice(lo, hi), g, r.AdamW, hashes)
			} else {
				l.Momentum(p, m, g, r.Momentum, hashes)
			}
		}
	})
	return nil
}

// Run has the scalars that update the elements Lo..Hi-1: AdamW for adam and adamw, and Momentum for
// the other optimizers. The runs of an update differ only in learning rate and weight decay.
type Run struct {
	Lo, Hi   int
	AdamW    device.AdamW
	Momentum device.Momentum
}

// PlanUpdate is UpdateWithNorm for a caller that applies the scalars itself. It advances the powers
// of s, and uses none of its buffers.
func (o *Optimizer) PlanUpdate(s *State, norm float64, step, steps int64) ([]Run, error) {
	if math.IsNaN(norm) || math.IsInf(norm, 0) {
		return nil, fmt.Errorf("update parameters at step %d: norm of the gradient %g: want a finite one", step, norm)
	}
	set := o.settings
	if set.IsAdam() {
		s.Beta1Power = float64(s.Beta1Power * set.Beta1)
		s.Beta2Power = float64(s.Beta2Power * set.Beta2)
	}
	scale, runs := clipScale(norm, set.Clip), make([]Run, len(o.runs))
	for i, r := range o.runs {
		set.LR, set.WeightDecay, runs[i] = r.lr, r.decay, Run{Lo: r.lo, Hi: r.hi}
		if lr := float32(LearningRate(set, step, steps)); set.IsAdam() {
			runs[i].AdamW = adamWScalars(&set, s, lr, scale)
		} else {
			runs[i].Momentum = momentumScalars(&set, lr, scale)
		}
	}
	return runs, nil
}

func adamWScalars(o *job.Optimizer, s *State, lr, scale float32) device.AdamW {
	return device.AdamW{
		LR: lr, Scale: scale, Decay: float32(o.WeightDecay),
		Beta1: float32(o.Beta1), Beta2: float32(o.Beta2), Eps: float32(o.Eps),
		Correction1: float32(1 - s.Beta1Power), Correction2: float32(1 - s.Beta2Power),
	}
}

// momentumScalars writes SGD and Lion as blends of the old moment and the gradient.
func momentumScalars(o *job.Optimizer, lr, scale float32) device.Momentum {
	blend := func(moment, gradient float64) device.Blend {
		return device.Blend{Moment: float32(moment), Gradient: float32(gradient)}
	}
	a := device.Momentum{LR: lr, Scale: scale}
	if o.Name == job.Lion {
		a.Decay, a.Sign = float32(o.WeightDecay), true
		a.Direction, a.Next = blend(o.Beta1, 1-o.Beta1), blend(o.Beta2, 1-o.Beta2)
		return a
	}
	a.L2, a.Next = float32(o.WeightDecay), blend(o.Momentum, 1)
	a.Direction = a.Next
	if o.Nesterov { // g + momentum*(momentum*m + g)
		a.Direction = blend(o.Momentum*o.Momentum, 1+o.Momentum)
	}
	return a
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
