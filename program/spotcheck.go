package program

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
	"github.com/ringleader-dev/ringleader/worker/training"
)

var _ training.SpotChecker = (*gradients)(nil)

// SpotCheck implements training.SpotChecker. With a joint loss it returns the shard's encoded
// values in the place of rows, since the members compare the rest of that loss in every step.
func (g *gradients) SpotCheck(ctx context.Context, step ringleader.Step) (training.Result, error) {
	request, err := g.program.chooseSpotCheck(ctx, step)
	if err != nil {
		return training.Result{}, err
	}
	op := opGradient
	if g.program.Joint {
		op = opEncode
	}
	lane := *g.Lane
	lane.readers = nil // they must keep their places in this worker's own shards
	answer, err := lane.attemptShard(ctx, op, request, nil)
	if errors.As(err, new(*Error)) && !isRetryable(err) {
		return training.Result{}, fmt.Errorf("%w: %v", training.ErrUncheckable, err)
	} else if err != nil {
		return training.Result{}, g.source.explainFailure(err, step, request.Shard)
	}
	return answer.result(request.Indices, step), nil
}

// chooseSpotCheck returns the request for a shard of a step that has examples. A stream gives its
// first batch, because a later one could only be reached by reading its part up to there.
func (p *Program) chooseSpotCheck(ctx context.Context, step ringleader.Step) (pyproc.ShardRequest, error) {
	w, drawnAt := &p.options.What, step
	if p.stream != nil {
		drawnAt = 0
	}
	first := int(seedOf(w, uint64(step)) % uint64(w.Shards))
	for i := range w.Shards {
		s := ringleader.Shard((first + i) % w.Shards)
		indices, err := p.sampler.drawIndices(ctx, drawnAt, s)
		if err != nil || len(indices) > 0 && !p.stream.isEmpty(s) {
			return newShardRequest(w, step, s, indices), err
		}
	}
	return pyproc.ShardRequest{}, training.ErrUncheckable
}

// isEmpty tells whether a shard has ended before the job's first step. s may be nil.
func (s *openedStream) isEmpty(shard ringleader.Shard) bool {
	return s != nil && s.record.Start != nil && s.record.Start[shard].HasEnded()
}
