package recsource

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/ranker"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// openSequences opens the source of a job that learns from the users' sequences of actions.
func openSequences(d *DataSet) (training.Source, error) {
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
		DataSet: d, Trainable: m, sampler: &maskWatcher{Sampler: sampler, set: d},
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

// maskWatcher gives a note if the mask of a user's own items leaves few negatives. It reads the
// first shard, so only one worker does.
type maskWatcher struct {
	*dataset.Sampler
	set  *DataSet
	once sync.Once
}

// OpenShards implements sampler.
func (w *maskWatcher) OpenShards(ctx context.Context, shards ...ringleader.Shard) error {
	err := w.Sampler.OpenShards(ctx, shards...)
	if err == nil && w.set.note != nil && w.set.what.Negatives.MinUnmasked == 0 && slices.Contains(shards, 0) {
		w.once.Do(func() {
			if share := w.MeasureCrowded(0); share >= .25 {
				w.set.note(fmt.Sprintf("for about %.0f %% of the users, most negatives are their own items and are masked, "+
					"so the towers hardly learn to rank these; set what.negatives.min_unmasked to 0.5", 100*share))
			}
		})
	}
	return err
}

// openRanking opens the source of a job with what.task rank, which learns from ranking requests.
func openRanking(ctx context.Context, d *DataSet) (training.Source, error) {
	if _, err := model.NewTrainable(d.what, d.data.Meta()); err != nil {
		return nil, &training.JobError{Err: err}
	}
	var err error
	if d.log, err = impressions.Open(ctx, d.data); err != nil {
		return nil, blameMachine(err)
	}
	if err := d.log.CheckTrainable(); err != nil {
		return nil, &training.JobError{Err: err}
	}
	if d.ranker, err = ranker.OpenForTraining(ctx, d.log, d.what); err != nil {
		return nil, blameMachine(err)
	}
	reader, err := d.log.NewReader(d.ranker.Packer, d.what.Ranker.User)
	if err != nil {
		return nil, &training.JobError{Err: err}
	}
	if d.read != nil && d.read.Ranker.Encoding != nil { // it has its scales only now
		d.read.Ranker.Encoding = d.ranker.Packer.Encoding()
		if d.inputs, err = json.Marshal(d.read); err != nil {
			return nil, err
		}
	}
	return &sampled[impressions.Batch, model.RankerInput]{
		DataSet: d, Trainable: d.ranker.Network, sampler: impressions.NewSampler(reader, d.what),
		examples: func(b *impressions.Batch) int { return len(b.Request) },
		openRunner: func(dev device.Device, lane device.Lane) (runner[impressions.Batch, model.RankerInput], error) {
			return d.ranker.Network.NewRunner(dev, lane, d.ranker.Items)
		},
	}, nil
}

// SequenceInputs returns what a source of the model of embeddings reads of its data set, with the
// parts that checkpoints do not keep. ok is false for any other source.
func SequenceInputs(source training.Source) (_ *dataset.Inputs, ok bool) {
	network, ok := source.(*sampled[dataset.Batch, model.Input])
	if !ok {
		return nil, false
	}
	return network.read, true
}
