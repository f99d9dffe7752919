package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// ExaminedShard is one term of a step's gradient.
type ExaminedShard struct {
	training.Result
	Shard    ringleader.Shard  // what.shards stands for the joint loss
	Tensors  []training.Tensor // the layout of Gradient
	Gradient []float32         // valid only during the visit
	Failure  error             // a *training.JobError; the shard then has no result and no gradient
}

var errNoExaminer = errors.New("examine a step: the job's source cannot compute single examples")

// ExamineShards computes the shards of the coming step one by one, and calls visit with each. It
// leaves the state as it is. The engine must be the only member of the group.
func (e *Engine) ExamineShards(
	ctx context.Context, group *allreduce.Group, shards []ringleader.Shard, visit func(ExaminedShard) error,
) error {
	l := e.lanes[0]
	examiner, ok := l.gradients.(training.Examiner)
	if !ok {
		return errNoExaminer
	}
	if err := e.seekPositions(); err != nil {
		return err
	}
	e.forgetShards()
	joint, err := e.encodeShards(ctx, group, exact.NewTrailer(1, e.terms(), 0), shards)
	if err != nil {
		return err
	}
	for _, s := range shards {
		// Without its encoding, no shard has a gradient.
		if failure := e.failures[s]; failure != nil {
			return visit(ExaminedShard{Shard: s, Failure: failure})
		}
	}
	if joint != nil {
		shards = slices.Concat([]ringleader.Shard{e.jointShard()}, shards)
	}
	defer device.Zero(l.ops, l.grad)
	gradient := make([]float32, l.grad.N)
	for _, s := range shards {
		device.Zero(l.ops, l.grad)
		result, err := examiner.ExamineShard(ctx, e.step, s)
		if err != nil && !training.IsJobError(err) {
			return err
		}
		examined := ExaminedShard{Result: result, Shard: s, Failure: err}
		if err == nil {
			device.Download(l.ops, gradient, l.grad)
			examined.Tensors = e.model.Tensors
			examined.Gradient = gradient
		}
		if err := l.ops.Sync(); err != nil {
			return err
		}
		if err := visit(examined); err != nil {
			return err
		}
		if examined.Failure != nil && s == e.jointShard() {
			break // the other shards need the gradient of the joint loss
		}
	}
	return nil
}

// ExamineExamples calls the method of training.Examiner for a shard that ExamineShards has visited.
func (e *Engine) ExamineExamples(ctx context.Context, s ringleader.Shard, backward bool) ([]training.Example, error) {
	l := e.lanes[0]
	examiner, ok := l.gradients.(training.Examiner)
	if !ok {
		return nil, errNoExaminer
	}
	defer device.Zero(l.ops, l.grad)
	return examiner.ExamineExamples(ctx, e.step, s, backward)
}

// OmitExamples calls the method of training.Omitter for a shard that ExamineShards has visited.
func (e *Engine) OmitExamples(ctx context.Context, s ringleader.Shard) (training.Omissions, error) {
	l := e.lanes[0]
	omitter, ok := l.gradients.(training.Omitter)
	if !ok {
		return training.Omissions{}, errNoExaminer
	}
	defer device.Zero(l.ops, l.grad)
	return omitter.OmitExamples(ctx, e.step, s)
}
