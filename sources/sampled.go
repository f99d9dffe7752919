package sources

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/model"
	"github.com/ringleader-dev/ringleader/training"
)

// sampled is the source of a network that learns from batches of a data set. B is a batch.
type sampled[B any] struct {
	*dataSet
	model.Trainable
	sampler    sampler[B]
	openRunner func(dev device.Device, lane device.Lane) (runner[B], error)
	examples   func(*B) int // counts the users or requests of a batch
}

// sampler draws the batches of a job.
type sampler[B any] interface {
	OpenShards(ctx context.Context, shards ...ringleader.Shard) error
	CloseOthers(keep ...ringleader.Shard) error
	Steps() ringleader.Step
	Batch(b *B, step ringleader.Step, s ringleader.Shard)
	LedgerOf(b *B) uint64
}

// runner computes gradients of batches on one lane.
type runner[B any] interface {
	Gradient(ctx context.Context, params, grad device.F32, b *B, final training.Final) (training.Result, error)
	Close()
}

// Model implements training.Source.
func (s *sampled[B]) Model() training.Model {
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
func (s *sampled[B]) OpenShards(ctx context.Context, shards ...ringleader.Shard) error {
	return blameMachine(s.sampler.OpenShards(ctx, shards...))
}

// CloseOthers implements training.Source.
func (s *sampled[B]) CloseOthers(keep ...ringleader.Shard) error {
	return s.sampler.CloseOthers(keep...)
}

// OpenLane implements training.Source.
func (s *sampled[B]) OpenLane(l training.Lane) (training.Gradients, error) {
	run, err := s.openRunner(l.Device, l.Lane)
	if err != nil {
		return nil, err
	}
	return &gradients[B]{runner: run, source: s, lane: l}, nil
}

// gradients implements training.Gradients.
type gradients[B any] struct {
	runner[B]
	source *sampled[B]
	lane   training.Lane
	batch  B
}

// Gradient draws the shard's batch and computes its gradient.
func (g *gradients[B]) Gradient(ctx context.Context, step ringleader.Step, s ringleader.Shard, final training.Final) (training.Result, error) {
	g.source.sampler.Batch(&g.batch, step, s)
	examples, ledger := g.source.examples(&g.batch), g.source.sampler.LedgerOf(&g.batch)
	res, err := g.runner.Gradient(ctx, g.lane.Params, g.lane.Grad, &g.batch, final)
	res.Examples, res.Ledger = examples, ledger
	return res, err
}
