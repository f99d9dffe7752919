package recsource

import (
	"context"
	"fmt"
	"sync"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// sampled is the source of a network that learns from batches of a data set. B is a batch, and I
// the input that a runner derives from it.
type sampled[B, I any] struct {
	*DataSet
	training.Trainable
	sampler    sampler[B]
	openRunner func(dev device.Device, lane device.Lane) (runner[B, I], error)
	examples   func(*B) int // counts the users or requests of a batch

	mu       sync.Mutex
	supplies map[supplyKey]*supply[B, I]
}

// sampler draws the batches of a job.
type sampler[B any] interface {
	OpenShards(ctx context.Context, shards ...ringleader.Shard) error
	CloseOthers(keep ...ringleader.Shard) error
	Steps() ringleader.Step
	Batch(b *B, step ringleader.Step, s ringleader.Shard)
	LedgerOf(b *B) uint64
}

// Model implements training.Source.
func (s *sampled[B, I]) Model() training.Model {
	state := "what.model.width, what.model.layers or what.model.item_hidden"
	if s.what.Model.ItemIDs {
		meta := s.data.Meta()
		state = fmt.Sprintf("the number of items (what.model.item_ids learns %d x %d parameters for them), %s",
			meta.Items, meta.VectorDim, state)
	}
	return training.Model{
		Tensors: s.Tensors(), Spans: s.Spans(), Steps: s.sampler.Steps(), Notes: s.Notes(), Inputs: s.inputs,
		Outliers:      s.what.Model.ItemIDs, // most items have no gradient in most steps
		StateSettings: state,
		ShardSettings: "what.users_per_shard, what.model.window or what.negatives",
		// A narrow item tower that starts as the identity maps some items to nearly 0. Scaling
		// these to length 1 has a huge gradient.
		EarlyOverflow: "lower what.users_per_shard; for a tensor of items, set what.model.init to normal",
	}
}

// OpenShards implements training.Source.
func (s *sampled[B, I]) OpenShards(ctx context.Context, shards ...ringleader.Shard) error {
	s.eachSupply(func(from *supply[B, I]) { from.awaitReads() })
	return blameMachine(s.sampler.OpenShards(ctx, shards...))
}

// CloseOthers implements training.Source.
func (s *sampled[B, I]) CloseOthers(keep ...ringleader.Shard) error {
	s.eachSupply(func(from *supply[B, I]) { from.expect(nil) })
	return s.sampler.CloseOthers(keep...)
}

func (s *sampled[B, I]) eachSupply(do func(*supply[B, I])) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, from := range s.supplies {
		do(from)
	}
}
