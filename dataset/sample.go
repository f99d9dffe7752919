package dataset

import (
	"cmp"
	"context"
	"errors"
)

// Sizes of a sample, in users. A file is in the sample as a whole or not at all, so a sample may
// have some users more.
const (
	sampleHeldout  = 50_000
	sampleTraining = 200_000
)

// OpenSample opens a sample of the users as a separate data set with the same items. The order of
// users is random, so the first files have a random sample of the held-out users, and the files
// after the last held-out user have one of the others. Small data sets are opened as a whole. The
// caller closes the sample before d.
func (d *Dataset) OpenSample(ctx context.Context) (*Dataset, error) {
	return d.openSample(ctx, sampleHeldout, sampleTraining)
}

// OpenSampleOfAll is OpenSample for callers that also count over all users, which it loads.
func (d *Dataset) OpenSampleOfAll(ctx context.Context) (*Dataset, error) {
	if err := d.Load(ctx, 0, d.Users()); err != nil {
		return nil, err
	}
	sample, err := d.OpenSample(ctx)
	if err == nil && sample.Users() < d.Users() {
		sample.whole = d
	}
	return sample, err
}

// Whole returns the data set of which OpenSampleOfAll has left users out, or else d. A sample can
// fit a model, but counts need the whole: most items have no action in the sample.
func (d *Dataset) Whole() *Dataset { return cmp.Or(d.whole, d) }

// ReopenForRanker opens ForRanker once more, without users, so that it can load and unload them
// independently of d. The caller closes it before d.
func (d *Dataset) ReopenForRanker(ctx context.Context) (*Dataset, error) {
	if d.meta.rankerTables() == nil {
		return openMeta(ctx, d.src, d.cacheDir, d.meta)
	}
	return d.openRankerTables(), nil
}

func (d *Dataset) openSample(ctx context.Context, heldout, training int) (*Dataset, error) {
	return d.openFiles(ctx, func(first, end int) bool {
		return (first < heldout || end > d.meta.HeldoutUsers) && first < d.meta.HeldoutUsers+training
	})
}

// openFiles opens the chosen files of users as a separate data set. A file has the users first to
// end-1.
func (d *Dataset) openFiles(ctx context.Context, choose func(first, end int) bool) (*Dataset, error) {
	meta := d.meta
	meta.Files, meta.Users, meta.HeldoutUsers, meta.Actions = nil, 0, 0, 0
	for _, f := range d.meta.Files {
		if f.Users == 0 {
			meta.Files = append(meta.Files, f)
		}
	}
	for i, f := range d.files {
		first, end := d.first[i], d.first[i]+f.Users
		if !choose(first, end) {
			continue
		}
		meta.Files = append(meta.Files, f)
		meta.Users += f.Users
		meta.Actions += f.Actions
		meta.HeldoutUsers += max(0, min(end, d.meta.HeldoutUsers)-first)
	}
	sample, err := openMeta(ctx, d.src, d.cacheDir, meta)
	if err != nil {
		return nil, err
	}
	if err := sample.LoadAll(ctx); err != nil {
		return nil, errors.Join(err, sample.Close())
	}
	return sample, nil
}
