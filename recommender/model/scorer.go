package model

import (
	"context"
	"errors"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// Scorer scores impressions with the parameters of a ranker's checkpoint. It computes in float32,
// whatever the training's precision was. One goroutine uses it at a time.
type Scorer struct {
	loaded
	runner *RankerRunner
}

// NewScorer copies params, in the order of Tensors, to a device. It refuses parameters of another
// model. Close the scorer before the device.
func (m *Ranker) NewScorer(dev device.Device, params []checkpoints.Tensor, c *RankerCatalogue) (*Scorer, error) {
	l, err := m.loadTensors(dev, params)
	if err != nil {
		return nil, err
	}
	runner, err := m.newFloat32Runner(dev, l.lane, c)
	if err != nil {
		return nil, errors.Join(err, l.unload())
	}
	return &Scorer{l, runner}, nil
}

// Scores is RankerRunner.Scores.
func (s *Scorer) Scores(ctx context.Context, b *impressions.Batch) ([]float32, error) {
	return s.runner.Scores(ctx, s.params, b)
}

// Close releases the lane and the device memory.
func (s *Scorer) Close() (err error) {
	if s.runner.front != nil {
		err = s.runner.front.Close()
	}
	s.runner.Close()
	return errors.Join(err, s.unload())
}
