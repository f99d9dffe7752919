package recsource

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/recommender/ranker"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// DataSet is a data set that a source reads.
type DataSet struct {
	data   *dataset.Dataset
	what   job.What
	store  checkpoints.Store // that data reads from; nil if the caller closes data
	device device.Device     // for Evaluate
	inputs json.RawMessage   // for checkpoints
	read   *dataset.Inputs   // inputs, with the parts that checkpoints do not keep
	note   func(string)      // may be nil

	// Only a ranking job has these.
	log    *impressions.Log
	ranker *ranker.Ranker
}

// Data returns the content, which is open until Close.
func (d *DataSet) Data() *dataset.Dataset { return d.data }

// Inputs returns what the job reads of the data set, for training.Model.
func (d *DataSet) Inputs() json.RawMessage { return d.inputs }

// Close implements training.Source.
func (d *DataSet) Close() {
	if d.log != nil {
		_ = d.log.Close() // it was only read
	}
	if d.store != nil {
		_ = d.data.Close() // it was only read
		d.store.Close()
	}
}

// OpenDataSet opens the job's data set.
func (o Opener) OpenDataSet(ctx context.Context, what job.What, host training.Host) (*DataSet, error) {
	store, err := host.OpenStore(ctx, what.Data)
	if err != nil {
		return nil, fmt.Errorf("open data %s: %w", what.Data, err)
	}
	data, err := dataset.Open(ctx, store, o.CacheDir)
	if err != nil {
		store.Close()
		return nil, blameMachine(fmt.Errorf("open data %s: %w", what.Data, err))
	}
	set := &DataSet{data: data, what: what, store: store, device: o.Device, note: host.Note}
	if err := set.readInputs(ctx); err != nil {
		set.Close()
		return nil, fmt.Errorf("open data %s: %w", what.Data, err)
	}
	return set, nil
}

// readInputs notes what the job reads of the data set, for its checkpoints.
func (d *DataSet) readInputs(ctx context.Context) (err error) {
	if d.read, err = d.data.Inputs(ctx, d.what); err == nil {
		d.inputs, err = json.Marshal(d.read)
	}
	return blameMachine(err)
}

// openData opens the job's data set, and the source on it.
func (o Opener) openData(ctx context.Context, what job.What, host training.Host) (training.Source, error) {
	set, err := o.OpenDataSet(ctx, what, host)
	if err != nil {
		return nil, err
	}
	if got := set.data.Meta().Digest; got != what.DataDigest {
		err = fmt.Errorf("what.data %s: content digest %s, the job was submitted with %s", what.Data, got, what.DataDigest)
	}
	var source training.Source
	if err == nil {
		source, err = set.openSource(ctx)
	}
	if err != nil {
		set.Close()
		return nil, err
	}
	return source, nil
}

// OnData opens the source of a job on an open data set. The caller closes data after the source.
func OnData(ctx context.Context, what job.What, data *dataset.Dataset) (training.Source, error) {
	set := &DataSet{data: data, what: what}
	source, err := set.openSource(ctx)
	if err != nil {
		set.Close()
	}
	return source, err
}

func (d *DataSet) openSource(ctx context.Context) (training.Source, error) {
	if d.what.Task == recspec.TaskRank {
		return openRanking(ctx, d)
	}
	return openSequences(d)
}

// blameMachine makes an error of the cache a *training.MachineError.
func blameMachine(err error) error {
	if errors.Is(err, dataset.ErrCache) {
		return &training.MachineError{Err: err}
	}
	return err
}
