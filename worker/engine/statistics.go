package engine

import (
	"context"
	"fmt"
	"sync"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// statistics averages the running statistics of a model over the shards of a step: see
// training.Tensor. They have a sum of their own, because a variance may be far outside of the range
// of gradients, and must not count for their norm.
type statistics struct {
	tensors []training.Tensor // the first tensors of the model; most models have no statistics

	mu   sync.Mutex
	sums exact.Means // of the present pass
}

func (s *statistics) beginPass() { s.sums = exact.NewMeans(training.SizeOf(s.tensors)) }

// takeShard moves the statistics of a shard from the lane's gradient to the sums. It leaves a
// gradient of 0, for which the optimizer changes nothing.
func (s *statistics) takeShard(l *lane, examples int) error {
	if len(s.tensors) == 0 {
		return nil
	}
	values := make([]float32, training.SizeOf(s.tensors))
	device.Download(l.ops, values, l.grad.Slice(0, len(values)))
	device.Zero(l.ops, l.grad.Slice(0, len(values)))
	return s.addShard(values, examples)
}

// addShard adds the statistics of a shard to the sums.
func (s *statistics) addShard(values []float32, examples int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.tensors {
		for i, x := range values[t.Offset:][:t.Len()] {
			if !s.sums.Add(t.Offset+i, x, examples) {
				return &training.JobError{Err: fmt.Errorf(
					"%s has the element %g; want a magnitude below %.3g: scale the inputs, or lower what.optimizer.lr",
					t.Name, x, exact.MeanLimit/float64(examples))}
			}
		}
	}
	return nil
}

func (s *statistics) sumOverMembers(ctx context.Context, group *allreduce.Group, step ringleader.Step) (err error) {
	if len(s.tensors) == 0 {
		return nil
	}
	if s.sums, err = sumChecked(ctx, group, step, statisticsBucket, s.sums); err != nil {
		return fmt.Errorf("sum running statistics: %w", err)
	}
	return nil
}

// writeMeans replaces the statistics in params by their means over the examples of the step.
func (s *statistics) writeMeans(l *lane, params device.F32, examples int64) {
	if means := s.listMeans(examples); means != nil {
		device.Upload(l.ops, params.Slice(0, len(means)), means)
		_ = l.ops.Sync() // waits; the lane keeps an error
	}
}

// listMeans returns nil if the statistics stay as they are.
func (s *statistics) listMeans(examples int64) []float32 {
	if len(s.tensors) == 0 || examples == 0 {
		return nil
	}
	means := make([]float32, training.SizeOf(s.tensors))
	for i := range means {
		means[i] = s.sums.Mean(i, examples)
	}
	return means
}
