package dataset

import (
	"context"
	"errors"
	"os"
	"path/filepath"
)

// TablesSource has what a TablesWriter needs beside the data set.
type TablesSource struct {
	// Old is the data set with impressions from which the new one grows, or nil.
	Old     *Dataset
	Shown   []string // ids of the items in the new impressions
	StartMS int64    // of the ranker's window

	// HasOwnVectors says that the user has supplied the item vectors, so they may have any length.
	HasOwnVectors bool
	// HasUnchosenItems says that the import has also taken items without a positive action before
	// the cut. Being in the catalogue may then give away a later action, so the ranker treats them
	// like the items that came later.
	HasUnchosenItems bool
	// DescribeItems gives other items the text, the interest and the vector that do not depend on
	// any action. It leaves alone what it does not know, and may be nil.
	DescribeItems func(items []Item) error
}

// TablesWriter adds RankerTables to the complete data set in a folder. Use it in this order:
// TakeUser and WriteUser for each user, Finish, Seal, and always Close.
type TablesWriter struct {
	TablesSource
	// UnreadActions are late actions with a type or a surface that the data set does not have.
	UnreadActions int64

	dir, cache string
	data       *Dataset // the folder before it has a ranking
	meta       Meta     // of the result
	tables     *RankerTables
	late       *Log
	items      rankerItems
	mergedUsers

	old      *Dataset // Old.ForRanker, with all users
	oldItems []int32
	rankers  *Dataset // the tables, once they are written
}

// NewTablesWriter numbers the items. It uses the folder work for temporary files.
func NewTablesWriter(ctx context.Context, dir, work string, s TablesSource) (_ *TablesWriter, err error) {
	w := &TablesWriter{TablesSource: s, dir: dir, cache: filepath.Join(work, "ranking-cache")}
	w.tables = &RankerTables{LastMS: minTime, LastShownMS: minTime, HasUnchosenItems: s.HasUnchosenItems}
	defer func() {
		if err != nil {
			err = errors.Join(err, w.Close())
		}
	}()
	if w.data, err = OpenAll(ctx, Dir(dir), w.cache); err != nil {
		return nil, err
	}
	w.meta = w.data.meta
	w.meta.Ranking = &Ranking{Tables: w.tables}
	if s.Old != nil {
		if was := s.Old.meta.rankerTables(); was != nil {
			w.tables.UnitVectors = was.UnitVectors
			w.tables.HasUnchosenItems = was.HasUnchosenItems
		}
		w.old = s.Old.ForRanker()
		if err := w.old.LoadAll(ctx); err != nil {
			return nil, err
		}
	}
	if err := w.listItems(ctx); err != nil {
		return nil, err
	}
	return w, w.beginUsers()
}

// Meta describes the data set, with a Ranking that has only the tables so far.
func (w *TablesWriter) Meta() *Meta { return &w.meta }

// Finish completes the tables, and opens them with all users. They are valid until Close.
func (w *TablesWriter) Finish(ctx context.Context) (*Dataset, error) {
	if err := w.endUsers(); err != nil {
		return nil, err
	}
	if err := w.writeItems(ctx); err != nil {
		return nil, err
	}
	whole := &Dataset{meta: w.meta, src: w.data.src, cacheDir: w.cache}
	w.rankers = whole.openRankerTables()
	return w.rankers, w.rankers.LoadAll(ctx)
}

// Seal writes dataset.json with the caller's changes to Meta.
func (w *TablesWriter) Seal() (Meta, error) {
	w.meta.Version = w.meta.layoutVersion()
	if err := w.meta.setDigest(); err != nil {
		return Meta{}, err
	}
	return w.meta, w.meta.writeFile(w.dir)
}

// Close removes the temporary files.
func (w *TablesWriter) Close() error {
	err := w.endUsers()
	for _, d := range []*Dataset{w.rankers, w.data} {
		if d != nil {
			err = errors.Join(err, d.Close())
		}
	}
	return errors.Join(err, os.RemoveAll(w.cache))
}
