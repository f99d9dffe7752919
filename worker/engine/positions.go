package engine

import (
	"cmp"
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// The examples of a stream do not follow from the step. So each shard reports where it goes on, all
// members learn that, and the update makes it part of the state.

// seekPositions begins a pass: it tells the source the positions of the state.
func (e *Engine) seekPositions() error {
	if e.model.Seek == nil {
		return nil
	}
	clear(e.positions)
	list, err := e.scalars.Positions.List()
	switch {
	case err != nil:
		return &training.JobError{Err: err}
	case list == nil && e.model.FirstPositions != nil:
		list = e.model.FirstPositions
	case list == nil:
		list = make([]checkpoints.Position, e.what.Shards)
	case len(list) != e.what.Shards:
		return &training.JobError{Err: fmt.Errorf("what.shards is %d, and the state at step %d has the positions of %d "+
			"shards in the stream; want the same shards, or --start-from", e.what.Shards, e.step, len(list))}
	}
	e.sought = list
	e.model.Seek(list)
	return nil
}

// gatherPositions gives all members the next positions of all shards. Only the owner of a shard has
// words other than 0 in the sum.
func (e *Engine) gatherPositions(ctx context.Context, group *allreduce.Group) error {
	if e.model.Seek == nil || group.Size() == 1 {
		return nil
	}
	var words []int64
	for _, p := range e.positions {
		words = append(words, p.Pass, p.Place, p.Offset, p.Hash)
	}
	words, err := sumChecked(ctx, group, e.step, positionsBucket, words)
	if err != nil {
		return fmt.Errorf("gather positions of the shards: %w", err)
	}
	for s := range e.positions {
		w := words[4*s:]
		e.positions[s] = checkpoints.Position{Pass: w[0], Place: w[1], Offset: w[2], Hash: w[3]}
	}
	return nil
}

// nextPositions returns the positions after this pass. A fork without a stream drops those of its
// checkpoint.
func (e *Engine) nextPositions() checkpoints.Positions {
	if e.model.Seek == nil {
		return ""
	}
	next := make([]checkpoints.Position, len(e.positions))
	for s, at := range e.positions {
		next[s] = cmp.Or(at, e.sought[s])
	}
	return checkpoints.PackPositions(next)
}
