package program

import (
	"context"
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/job"
)

// ObjectToForkOrder objects to an opened job that forks a source at a step, if it would not train
// what it asks for: what.epochs passes over the examples, or examples in their order. A job that
// asks for steps of shuffled examples gets those wherever it goes on. Streams keep their places.
func ObjectToForkOrder(ctx context.Context, source, fork job.What, step ringleader.Step) []objection.Objection {
	was, now := NewSampler(source, source.Program.Examples), NewSampler(fork, fork.Program.Examples)
	before, after := was.stepsOfEpoch(), now.stepsOfEpoch()
	if step == 0 || before == 0 || after == 0 {
		return nil
	}
	object := func(remedy, format string, args ...any) []objection.Objection {
		return []objection.Objection{objection.ForkEpochs.Object(fmt.Sprintf(format, args...), remedy)}
	}
	const startFrom = "--start-from with the epochs that are left begins a new epoch"
	wasNext, next := int64(step)%before*int64(was.countBatch()), int64(step)%after*int64(now.countBatch())
	switch isOrdered := source.Program.Shuffle == job.ShuffleNone && fork.Program.Shuffle == job.ShuffleNone; {
	case fork.Epochs > 0 && before != after:
		trained, remedy := float64(step)/float64(before), startFrom
		if left := float64(fork.Epochs) - trained; left > 0 {
			remedy += fmt.Sprintf(", and what.steps: %.0f trains for as long as they take", float64(step)+math.Round(left*float64(after)))
		}
		return object(remedy, "an epoch has %d steps instead of %d, so the fork would count its source's %.4g epochs as %.4g, and train %.4g more",
			after, before, trained, float64(step)/float64(after), max(0, float64(now.Steps()-step))/float64(after))
	case step >= now.Steps():
	case isOrdered && wasNext != next:
		return object("keep the size of a step and of the data; "+startFrom,
			"the source has stopped before example %d of the ordered data, and the fork would go on at example %d", wasNext, next)
	case fork.Epochs > 0 && !isOrdered && wasNext != 0 && drawsOthers(ctx, was, now, step):
		return object(fmt.Sprintf("fork at a multiple of %d steps; %s", before, startFrom),
			"the fork would skip some examples and repeat others in the epoch at step %d, because it draws them differently than its source", step)
	}
	return nil
}

// drawsOthers tells whether the rest of a fork's epoch has other examples than its source had left.
func drawsOthers(ctx context.Context, was, now *Sampler, step ringleader.Step) bool {
	if was.examples != now.examples {
		return true
	}
	if was.describeOrder() == now.describeOrder() || was.examples > maxCounted {
		return false
	}
	skipped, repeated, err := countMisplaced(ctx, was, now, step)
	return err == nil && skipped+repeated > 0
}
