package open

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/recommender/ranker"
)

// maxPackedEncoding leaves room for the rest of a job in the 256 KiB that a coordinator accepts.
const maxPackedEncoding = 240 << 10

// pinEncoding gives a ranking job the encoding of the ranker whose weights it begins with. Those
// weights mean nothing with other quantiles or categories.
func (j Opening) pinEncoding(ctx context.Context, w *job.What, r *dataset.Ranking) error {
	if w.Task != recspec.TaskRank || r == nil {
		return nil
	}
	w.Ranker.Encoding = "" // it is no part of the digest, so a job file must not choose it
	source, name, err := j.findSource(ctx, w)
	if err != nil || source == nil || source.Job.What.Task != recspec.TaskRank {
		return err
	}
	if source.Job.What.DataDigest == w.DataDigest {
		w.Ranker.Encoding = source.Job.What.Ranker.Encoding
		return nil
	}
	was, err := j.Opener.findInputs(ctx, source)
	if err != nil {
		return WithStoreCode(err)
	}
	var trained *dataset.RankerInputs
	if was != nil {
		trained = was.Ranker
	}
	if r.Archive == nil && (trained == nil || trained.Encoding == nil) {
		return nil // both have the encoding of their import, which CheckInputs compares
	}
	e, err := r.FindEncoding(trained)
	if err != nil {
		return exitcode.With(exitcode.Input, fmt.Errorf("%s: what.data: %w", name, err))
	}
	if w.Ranker.Encoding, err = e.Pack(); len(w.Ranker.Encoding) > maxPackedEncoding {
		return exitcode.With(exitcode.Input, fmt.Errorf("%s: the ranker's encoding has %d KiB, and a job can inherit %d KiB; "+
			"want a new ranker, or categories with shorter values", name, len(w.Ranker.Encoding)>>10, maxPackedEncoding>>10))
	}
	return err
}

// findSource returns the checkpoint whose weights a job begins with, and names it for errors. It
// returns nil if the job has no such checkpoint. Later checks report one that is missing.
func (j Opening) findSource(ctx context.Context, w *job.What) (c *Checkpoint, name string, err error) {
	if j.Resumed != "" {
		name = "--resume " + j.Resumed
		c, err = j.Opener.Stores.peekNamed(ctx, j.newRequest(j.Resumed, nil))
	}
	if c == nil && !object.IsUnread(err) && w.Start.From != "" {
		name = "what.start.from " + w.Start.From
		c, err = j.Opener.Stores.peekNamed(ctx, runstore.Request{Name: runstore.FollowLink(w.Start.From), Warn: io.Discard})
	}
	if object.IsUnread(err) {
		return nil, "", fmt.Errorf("%s: %w", name, err)
	} else if err != nil {
		return nil, "", nil
	}
	return c, name, nil
}

// measureScales completes the inputs of a ranking job as its workers do. in may be nil.
func (o Opener) measureScales(ctx context.Context, w job.What, in *dataset.RankerInputs) (err error) {
	if in == nil || in.Encoding == nil || in.Encoding.Scales != nil {
		return nil
	}
	data, closeData, err := o.OpenData(ctx, w.Data)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeData()) }()
	log, err := impressions.Open(ctx, data)
	if err != nil {
		return err
	}
	in.Encoding, err = ranker.Trained{What: w}.FindEncoding(ctx, log)
	return errors.Join(err, log.Close())
}
