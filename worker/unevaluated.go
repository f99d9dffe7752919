package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/history"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/training"
	"github.com/ringleader-dev/ringleader/worker/saver"
)

// offerUnevaluated takes checkpoints whose evaluations the leader misses. They may be nil.
func (g *generation) offerUnevaluated(missed ...*rpcpb.CheckpointInfo) {
	for _, c := range missed {
		if c != nil {
			g.offerStored(ringleader.Step(c.Step), c.Directory)
		}
	}
}

// offerStored has rank 0 evaluate a checkpoint, unless it has begun to evaluate its step.
func (g *generation) offerStored(step ringleader.Step, dir string) {
	if g.rank == 0 {
		g.evaluations.unevaluated.Store(int64(step), dir)
	}
}

// queueUnevaluated evaluates the offered checkpoints in the background.
func (g *generation) queueUnevaluated() {
	if repeat := g.takeUnevaluated(g.replica.StateStep()); repeat != nil {
		g.evaluations.start(func() { repeat(g.ctx) })
	}
}

// maxBacklog is the number of checkpoints that may wait for their evaluation while the gang trains.
// Retention must keep all of them. A longer backlog would save no time, since the job ends only
// after its last evaluation.
const maxBacklog = 4

// awaitBacklog holds the gang after a ranked step until the evaluations have caught up. If a member
// is asked to stop, the gang goes on to the next step, which takes care of that.
func (g *generation) awaitBacklog(ctx context.Context) error {
	step := g.replica.StateStep()
	if g.protocol < protocol09 || !g.ranksStep(step) || step >= g.lastStep() {
		return nil
	}
	caughtUp := make(chan struct{})
	if backlog := g.evaluations.backlog; len(backlog) > maxBacklog {
		caughtUp = backlog[0]
	} else {
		close(caughtUp)
	}
	return g.holdRounds(ctx, step, history.CauseBacklog, caughtUp, roundLanes, func(sums []int64) (bool, error) {
		return sums[laneDone] == int64(g.size) || slices.Max(sums[laneCancel:]) > 0, nil
	})
}

// extendBacklog returns n channels, which the caller closes as it evaluates that many stored steps.
func (e *evaluations) extendBacklog(n int) (added []chan struct{}) {
	for range n {
		added = append(added, make(chan struct{}))
	}
	e.backlog = append(e.backlog, added...)
	e.backlog = e.backlog[max(0, len(e.backlog)-maxBacklog-1):]
	return added
}

// takeUnevaluated returns a function that evaluates the offered checkpoints before a step, or nil
// if there are none.
func (g *generation) takeUnevaluated(before ringleader.Step) func(context.Context) {
	dirs := map[ringleader.Step]string{}
	for key, dir := range g.evaluations.unevaluated.Range {
		step := ringleader.Step(key.(int64))
		if step >= before {
			continue
		}
		g.evaluations.unevaluated.Delete(key)
		// The gang repeats a validation itself.
		if _, isBegun := g.evaluations.begun.LoadOrStore(key, true); !isBegun && !isMultiple(step, g.replica.source.Model().ValidateEvery) {
			dirs[step] = dir.(string)
		}
	}
	if len(dirs) == 0 {
		return nil
	}
	evaluated := g.evaluations.extendBacklog(len(dirs))
	return func(ctx context.Context) {
		for i, step := range slices.Sorted(maps.Keys(dirs)) {
			e, err := g.evaluateStored(training.WithStep(ctx, step), dirs[step])
			if g.spec.What.Stops() {
				e.Score = math.NaN()
			}
			if err != nil && g.ranksStep(step) {
				err = fmt.Errorf("%w; step %d is unranked", err, step)
			}
			if ctx.Err() != nil {
				return
			} else if errors.Is(err, errOneModel) {
				g.skipEvaluation(step, err.Error())
			} else {
				g.endEvaluation(step, e, err)
			}
			close(evaluated[i])
		}
	}
}

// canEvaluateStored tells whether the device has room for a second model.
func (g *generation) canEvaluateStored() bool {
	m := g.replica.source.Model()
	return m.Keeper == nil || m.EvaluateStored != nil
}

var errOneModel = errors.New("a stop has abandoned it, and the device has no room for a second model")

// evaluateStored scores a checkpoint in the job's store.
func (g *generation) evaluateStored(ctx context.Context, dir string) (training.Evaluation, error) {
	source := g.replica.source
	m := source.Model()
	if !g.canEvaluateStored() {
		return training.Evaluation{}, errOneModel
	}
	var st *checkpoints.State
	store := saver.Store{URL: g.spec.How.Store, Open: g.agent.cfg.OpenStore, Limit: g.storeLimit()}
	if err := store.Use(ctx, func(ctx context.Context, store checkpoints.Store) (err error) {
		st, _, err = checkpoints.Load(ctx, store, dir)
		return err
	}); err != nil {
		return training.Evaluation{}, fmt.Errorf("load checkpoint %s: %w", dir, err)
	}
	if m.EvaluateStored != nil {
		return m.EvaluateStored(ctx, st)
	}
	return source.Evaluate(ctx, st.Params)
}
