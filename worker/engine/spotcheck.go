package engine

import (
	"context"
	"iter"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// SpotCheck has a training.SpotChecker compute its shard for the coming step, and returns a hash of
// the gradient, the loss and the count. Other results, such as logged times, may differ between
// machines. It is called between two steps, and leaves nothing that the next one uses.
func (e *Engine) SpotCheck(ctx context.Context) (hash uint64, err error) {
	err = e.spreadShards(ctx, nil, func(l *lane, _ iter.Seq[ringleader.Shard], _ func() bool) error {
		if l.spotChecker == nil {
			return training.ErrUncheckable
		}
		l.hasMean = false
		device.Zero(l.ops, l.grad)
		res, err := l.spotChecker.SpotCheck(ctx, e.step)
		if err != nil {
			return err
		}
		hash = l.hashShard(training.Result{Loss: res.Loss, Count: res.Count, Rows: res.Rows})
		return l.ops.Sync()
	})
	return hash, err
}
