package model

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// Embedder computes embeddings with the parameters of a checkpoint. It implements Towers.
type Embedder struct {
	loaded
	runner *Runner
	shared bool // the parameters belong to another embedder
}

// NewEmbedder copies params, in the order of Tensors, to a device. It refuses parameters of another
// model. The embedder reads vectors, the content vectors of the items, until it is closed. Close
// the embedder before the device.
func (m *Model) NewEmbedder(
	dev device.Device, params []checkpoints.Tensor, vectors dataset.Vectors,
) (*Embedder, error) {
	l, err := m.loadTensors(dev, params)
	if err != nil {
		return nil, err
	}
	runner, err := m.NewRunner(dev, l.lane, vectors, nil)
	if err != nil {
		return nil, errors.Join(err, l.unload())
	}
	return &Embedder{loaded: l, runner: runner}, nil
}

// openBeside opens an embedder of the same parameters for another goroutine. Close it before e.
func (e *Embedder) openBeside() (*Embedder, error) {
	lane, err := e.dev.NewLane(nil)
	if err != nil {
		return nil, fmt.Errorf("open lane: %w", err)
	}
	runner, err := e.runner.m.NewRunner(e.dev, lane, e.runner.vectors.Vectors, nil)
	if err != nil {
		return nil, errors.Join(err, lane.Close())
	}
	other := &Embedder{loaded: loaded{e.dev, lane, e.params}, runner: runner, shared: true}
	if e.runner.front != nil {
		front, err := e.runner.front.openBeside()
		if err != nil {
			return nil, errors.Join(err, other.Close())
		}
		runner.useFront(front, e.runner.done)
	}
	return other, nil
}

// Close releases the lane and the device memory.
func (e *Embedder) Close() (err error) {
	if e.runner.front != nil {
		err = e.runner.front.Close()
	}
	e.runner.Close()
	if e.shared {
		return errors.Join(err, e.lane.Close())
	}
	return errors.Join(err, e.unload())
}

// Dim returns the length of an embedding.
func (e *Embedder) Dim() int { return e.runner.m.Dim() }

// Users is Runner.Users.
func (e *Embedder) Users(b *dataset.Batch, out []float32) error {
	return e.runner.Users(e.params, b, out)
}

// Items is Runner.Items.
func (e *Embedder) Items(ctx context.Context, out []float32) error {
	return e.runner.Items(ctx, e.params, out)
}
