package runs

import (
	"context"
	"encoding/json"
	"errors"
	"os"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// readRanker is readWeights for a ranker. It gives the job the encoding with which the weights were
// trained, and also returns the inputs for the checkpoint.
func readRanker(
	ctx context.Context, opener open.Opener, file string, w *job.What, m training.Trainable,
) (st *checkpoints.State, inputs json.RawMessage, err error) {
	meta, err := opener.ReadDataMeta(ctx, w.Data)
	if err != nil {
		return nil, nil, err
	}
	trained, err := readRankerInputs(file)
	if err != nil {
		return nil, nil, err
	}
	if trained == nil {
		st, err = readWeights(file, w, m)
	}
	// A file of a release before 0.14 has no inputs, and its tensors never fit a new encoding.
	if trained != nil || err != nil && meta.Ranking.Archive != nil && meta.Ranking.Archive.Former != nil {
		if m, err = inheritEncoding(w, meta, trained); err == nil {
			st, err = readWeights(file, w, m)
		}
	}
	if err != nil {
		return nil, nil, err
	}
	if read := opener.RecoverInputs(ctx, *w); read != nil {
		inputs, err = json.Marshal(read)
	}
	return st, inputs, err
}

func inheritEncoding(w *job.What, meta dataset.Meta, trained *dataset.RankerInputs) (training.Trainable, error) {
	e, err := meta.Ranking.FindEncoding(trained)
	if err == nil && (meta.Ranking.Archive != nil || e.IsHourly()) {
		w.Ranker.Encoding, err = e.Pack()
	}
	if err != nil {
		return nil, err
	}
	return model.NewTrainable(*w, meta)
}

// readRankerInputs returns nil if the header of a file has no inputs of a ranker.
func readRankerInputs(file string) (_ *dataset.RankerInputs, err error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	r, err := safetensors.NewReader(f, info.Size())
	if err != nil {
		return nil, err
	}
	inputs, err := dataset.ParseInputs([]byte(r.Metadata()[checkpoints.InputsKey]))
	if inputs == nil {
		return nil, err
	}
	return inputs.Ranker, nil
}
