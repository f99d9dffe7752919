package sources

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/model"
	"github.com/ringleader-dev/ringleader/training"
)

// openSequences opens the source of a job that learns from the users' sequences of actions.
func openSequences(d *dataSet) (training.Source, error) {
	sampler, err := dataset.NewSampler(d.data, d.what)
	if err != nil {
		return nil, &training.JobError{Err: fmt.Errorf("sample users: %w", err)}
	}
	m, err := model.New(d.what, d.data.Meta())
	if err != nil {
		return nil, &training.JobError{Err: fmt.Errorf("build model: %w", err)}
	}
	logQ := sampler.LogQ() // for all lanes
	return &sampled[dataset.Batch, model.Input]{
		dataSet: d, Trainable: m, sampler: sampler,
		examples: func(b *dataset.Batch) int { return len(b.User) },
		openRunner: func(dev device.Device, lane device.Lane) (runner[dataset.Batch, model.Input], error) {
			r, err := m.NewRunner(dev, lane, d.data.Vectors(), logQ)
			if err != nil {
				return nil, err
			}
			r.SetPopularity(d.data.Popularity())
			return r, nil
		},
	}, nil
}

// openRanking opens the source of a job with what.task rank, which learns from ranking requests.
func openRanking(ctx context.Context, d *dataSet) (training.Source, error) {
	m, err := model.NewRanker(d.what, d.data.Meta())
	if err != nil {
		return nil, &training.JobError{Err: err}
	}
	sampler, err := dataset.NewRequestSampler(d.data, d.what)
	if err != nil {
		return nil, &training.JobError{Err: fmt.Errorf("sample requests: %w", err)}
	}
	catalogue, err := m.NewRankerCatalogue(ctx, d.data)
	if err != nil {
		return nil, err
	}
	return &sampled[dataset.RequestBatch, model.RankerInput]{
		dataSet: d, Trainable: m, sampler: sampler,
		examples: func(b *dataset.RequestBatch) int { return len(b.Request) },
		openRunner: func(dev device.Device, lane device.Lane) (runner[dataset.RequestBatch, model.RankerInput], error) {
			return m.NewRunner(dev, lane, catalogue)
		},
	}, nil
}
