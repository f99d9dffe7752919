package program

import (
	"context"
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/job"
)

// A job's place in its data follows from its step and its own sizes. A fork with other sizes
// therefore does not go on where its source stood: see job.FirstEpoch.

// maxCounted is the largest data set whose orders a warning draws, which takes seconds.
const maxCounted = 1 << 25

// WarnOfForkOrder returns warnings for an opened job that forks a source at a step, if it does not
// train the epochs or the examples that the source had left.
func WarnOfForkOrder(ctx context.Context, source, fork job.What, step ringleader.Step) (warnings []string) {
	f, ok := newForkPoint(source, fork, step)
	if !ok {
		return nil
	}
	if f.beginsEpoch() {
		return []string{explainFirstEpoch(f)}
	}
	was, now := f.was, f.now
	if was.countBatch() != now.countBatch() {
		warnings = append(warnings, warnOfEpochs(was, now, step))
	}
	if was.examples != now.examples || step >= now.Steps() || was.describeOrder() == now.describeOrder() {
		return warnings
	}
	if was.findNext(step) == 0 && now.findNext(step) == 0 {
		return warnings
	}
	effect := "may skip some examples and repeat others"
	if was.examples <= maxCounted {
		skipped, repeated, err := countMisplaced(ctx, was, now, step)
		if err != nil || skipped+repeated == 0 {
			return warnings
		}
		effect = fmt.Sprintf("skips %d and repeats %d of the %d examples", skipped, repeated, was.examples)
	}
	period := was.stepsOfEpoch()
	for period%now.stepsOfEpoch() != 0 {
		period += was.stepsOfEpoch()
	}
	return append(warnings, fmt.Sprintf("the fork %s in the epoch at step %d, because it draws them differently than its source; "+
		"to avoid that, fork at the end of an epoch, at a multiple of %d steps", effect, step, period))
}

func explainFirstEpoch(f forkPoint) string {
	complete := f.now.what.Program.FirstEpoch.After
	note := fmt.Sprintf("the fork begins a new epoch at step %d, after %d complete ones, and ends at step %d", f.step, complete, f.now.Steps())
	if done := f.was.findPlace(f.step) % f.before; done > 0 {
		note += fmt.Sprintf("; its source's last %d steps count for no epoch", done)
	}
	return note
}

func (s *Sampler) countBatch() int { return s.what.Shards * s.what.UsersPerShard }

// describeOrder returns the settings that decide which examples a step has.
func (s *Sampler) describeOrder() [7]any {
	w, p := &s.what, &s.what.Program
	return [...]any{w.Shards, w.UsersPerShard, w.Seed, p.Shuffle, p.ShuffleBlock, p.DropLast, p.Processes}
}

func warnOfEpochs(was, now *Sampler, step ringleader.Step) string {
	before, after := float64(was.stepsOfEpoch()), float64(now.stepsOfEpoch())
	trained := float64(was.findPlace(step)) / before
	further := max(0, float64(now.Steps())-float64(step)) / after
	warning := fmt.Sprintf("the fork has %d examples in a step instead of %d, and counts its source's %d steps as its own: "+
		"after the source's %.4g epochs it trains %.4g more, %.4g in all", now.countBatch(), was.countBatch(), step, trained, further, trained+further)
	meant, instead := float64(now.what.Epochs), " instead of what.epochs"
	if meant == 0 {
		meant, instead = float64(now.Steps())/before, ""
	}
	if meant <= trained {
		return warning
	}
	return fmt.Sprintf("%s; for %.4g epochs, set what.steps to %.0f%s", warning, meant, float64(step)+math.Round((meant-trained)*after), instead)
}

// countMisplaced joins the source's epoch up to a step with the fork's epoch from that step on. It
// counts the examples that neither trains, beyond those that any epoch drops, and those both train.
func countMisplaced(ctx context.Context, was, now *Sampler, step ringleader.Step) (skipped, repeated int, err error) {
	uses := make([]uint8, was.examples)
	add := func(s *Sampler, from, to ringleader.Step) {
		for at := from; at < to && err == nil; at++ {
			for shard := 0; shard < s.what.Shards && err == nil; shard++ {
				var indices []int
				indices, err = s.drawOwn(ctx, at, ringleader.Shard(shard))
				for _, i := range indices {
					uses[i]++
				}
			}
		}
	}
	before, after := ringleader.Step(was.stepsOfEpoch()), ringleader.Step(now.stepsOfEpoch())
	add(was, step-ringleader.Step(was.findPlace(step))%before, step)
	add(now, step, step-ringleader.Step(now.findPlace(step))%after+after)
	for _, n := range uses {
		if n == 0 {
			skipped++
		} else if n > 1 {
			repeated++
		}
	}
	inEpoch := min(now.examples, int(after)*now.countBatch())
	if now.what.Program.Processes > 0 {
		inEpoch = now.countLoaded()
	}
	return max(0, skipped-(now.examples-inEpoch)), repeated, err
}
