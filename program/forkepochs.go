package program

import (
	"context"
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/job"
)

// forkPoint compares a fork with its source, at the step where it begins.
type forkPoint struct {
	was, now      *Sampler
	before, after int64 // the steps of their epochs
	step          ringleader.Step
}

// newForkPoint returns false if there is nothing to compare. Streams keep their places.
func newForkPoint(source, fork job.What, step ringleader.Step) (forkPoint, bool) {
	f := forkPoint{was: NewSampler(source, source.Program.Examples), now: NewSampler(fork, fork.Program.Examples), step: step}
	if step == 0 || f.was.examples == 0 || f.now.examples == 0 {
		return f, false
	}
	f.before, f.after = f.was.stepsOfEpoch(), f.now.stepsOfEpoch()
	return f, f.before > 0 && f.after > 0
}

// beginsEpoch tells whether the fork has a first epoch of its own.
func (f forkPoint) beginsEpoch() bool { return f.now.what.Program.FirstEpoch.Step == int64(f.step) }

func (f forkPoint) countTrained() float64 {
	return float64(f.was.findPlace(f.step)) / float64(f.before)
}

// findNext returns the place of a step's first example in its epoch.
func (s *Sampler) findNext(step ringleader.Step) int64 {
	return s.findPlace(step) % s.stepsOfEpoch() * int64(s.countBatch())
}

func (f forkPoint) isOrdered() bool {
	return f.was.what.Program.Shuffle == job.ShuffleNone && f.now.what.Program.Shuffle == job.ShuffleNone
}

// drawsOthers tells whether the rest of the fork's epoch has other examples than its source had
// left.
func (f forkPoint) drawsOthers(ctx context.Context) bool {
	was, now := f.was, f.now
	switch {
	case f.isOrdered():
		return was.findNext(f.step) != now.findNext(f.step)
	case was.findNext(f.step) == 0:
		return false
	case was.examples != now.examples:
		return true
	case was.describeOrder() == now.describeOrder():
		return false
	case was.examples > maxCounted:
		return true
	}
	skipped, repeated, err := countMisplaced(ctx, was, now, f.step)
	return err == nil && skipped+repeated > 0
}

// ChooseFirstEpoch returns what.program.first_epoch for a job that forks a source at a step. Both
// jobs have their numbers of examples. Unless mayBegin is set, the fork begins no new epoch.
func ChooseFirstEpoch(ctx context.Context, source, fork job.What, step ringleader.Step, mayBegin bool) job.FirstEpoch {
	fork.Program.FirstEpoch = source.Program.FirstEpoch
	f, ok := newForkPoint(source, fork, step)
	if !ok {
		return job.FirstEpoch{}
	}
	complete := f.was.findPlace(step) / f.before
	switch {
	case mayBegin && complete < fork.Epochs && (f.before != f.after || f.drawsOthers(ctx)):
		return job.FirstEpoch{Step: int64(step), After: complete}
	case f.before == f.after:
		return source.Program.FirstEpoch
	}
	return job.FirstEpoch{}
}

// ObjectToForkOrder objects to an opened job that forks a source at a step, if it would not train
// what it asks for: what.epochs passes over the examples, or examples in their order. A job that
// asks for steps of shuffled examples gets those wherever it goes on.
func ObjectToForkOrder(ctx context.Context, source, fork job.What, step ringleader.Step) []objection.Objection {
	f, ok := newForkPoint(source, fork, step)
	if !ok || f.beginsEpoch() && fork.Program.FirstEpoch.After == f.was.findPlace(step)/f.before {
		return nil
	}
	object := func(remedy, format string, args ...any) []objection.Objection {
		return []objection.Objection{objection.ForkEpochs.Object(fmt.Sprintf(format, args...), remedy)}
	}
	const startFrom = "--start-from with the epochs that are left begins a new epoch"
	switch trained := f.countTrained(); {
	case fork.Epochs > 0 && f.before != f.after && trained >= float64(fork.Epochs):
		return object(fmt.Sprintf("set what.epochs to %d for one more pass over the examples", int64(trained)+1),
			"what.epochs is %d and the source has trained %.4g, so the fork has no epoch left", fork.Epochs, trained)
	case fork.Epochs > 0 && f.before != f.after:
		remedy := startFrom
		// A fork that loses its place in ordered data is refused with a length in steps too.
		if !f.isOrdered() || !f.drawsOthers(ctx) {
			steps := float64(step) + math.Round((float64(fork.Epochs)-trained)*float64(f.after))
			remedy += fmt.Sprintf(", and a length of %.0f steps trains for as long as they take", steps)
		}
		return object(remedy,
			"an epoch has %d steps instead of %d, so the fork would count its source's %.4g epochs as %.4g, and train %.4g more",
			f.after, f.before, trained, float64(step)/float64(f.after), max(0, float64(f.now.Steps()-step))/float64(f.after))
	case step >= f.now.Steps():
	case f.isOrdered() && f.drawsOthers(ctx):
		return object("keep the size of a step and of the data; "+startFrom,
			"the source has stopped before example %d of the ordered data, and the fork would go on at example %d",
			f.was.findNext(step), f.now.findNext(step))
	case fork.Epochs > 0 && f.drawsOthers(ctx):
		return object("fork at the end of an epoch; "+startFrom,
			"the fork would skip some examples and repeat others in the epoch at step %d, because it draws them differently than its source", step)
	}
	return nil
}
