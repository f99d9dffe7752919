// Package ranker puts a ranking model together for one data set: it finds the encoding, and opens
// the network, the items and the packer that belong to it. The training, the evaluation and the
// server all begin here, so they cannot disagree about a ranker's inputs.
package ranker

import (
	"context"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/recommender/model"
)

// Ranker has all that a ranking model needs beside its parameters. Several goroutines may use it.
type Ranker struct {
	What    job.What
	Network *model.Ranker
	Items   *model.RankerCatalogue
	Packer  *impressions.Packer
}

// OpenForTraining returns the ranker that a job trains, with the scales of its encoding measured.
func OpenForTraining(ctx context.Context, log *impressions.Log, w job.What) (*Ranker, error) {
	e, counts, err := fitEncoding(ctx, log, w)
	if err != nil {
		return nil, err
	}
	return assemble(ctx, log, w, e, counts)
}

// fitEncoding returns no counts if the requests have stored the encoding's counters.
func fitEncoding(ctx context.Context, log *impressions.Log, w job.What) (*dataset.Encoding, *impressions.ItemCounts, error) {
	e, err := log.Ranking().ChooseEncoding(w)
	if err != nil || log.UsesStoredCounters(e) {
		return e, nil, err
	}
	meta := log.Data().Meta()
	counts, err := log.CountItems(ctx, meta.WindowStartMS())
	if err != nil {
		return nil, nil, err
	}
	e, err = log.MeasureScales(ctx, e, counts)
	return e, counts, err
}

// Trained describes a ranker of a checkpoint.
type Trained struct {
	What   job.What
	Inputs *dataset.RankerInputs // as the checkpoint has recorded them; nil: it has none
}

// FindEncoding returns the encoding with which the ranker reads a log.
func (t Trained) FindEncoding(ctx context.Context, log *impressions.Log) (*dataset.Encoding, error) {
	r := log.Ranking()
	if t.Inputs == nil && r.Archive != nil && log.Data().Meta().Digest == t.What.DataDigest {
		e, _, err := fitEncoding(ctx, log, t.What)
		return e, err
	}
	return r.FindEncoding(t.Inputs)
}

// Open returns a ranker with an encoding that FindEncoding has returned. counts may be nil only if
// the ranker scores stored requests, and the log UsesStoredCounters.
func (t Trained) Open(ctx context.Context, log *impressions.Log, e *dataset.Encoding, counts *impressions.ItemCounts) (*Ranker, error) {
	return assemble(ctx, log, t.What, e, counts)
}

func assemble(ctx context.Context, log *impressions.Log, w job.What, e *dataset.Encoding, counts *impressions.ItemCounts) (_ *Ranker, err error) {
	r := &Ranker{What: w}
	if r.Network, err = model.NewRanker(w, log.Data().Meta(), e); err != nil {
		return nil, err
	}
	if r.Packer, err = log.NewPacker(e, w.Ranker.Past, counts); err != nil {
		return nil, err
	}
	if w.Ranker.FollowRates {
		r.Packer.FollowRates()
	}
	if r.Items, err = r.Network.NewRankerCatalogue(ctx, log.Data()); err != nil {
		return nil, err
	}
	return r, nil
}
