package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer/standin"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/strictjson"
)

// Complete completes a folder that another program, such as a Spark job, has written: the
// sequences, the items, and a dataset.json with the fields that dataset.Seal needs. If the folder
// has no item vectors, Complete computes the same vectors as Import. If it has the folder
// DraftImpressions, the data set gets these. The folder must be on a local file system.
func Complete(ctx context.Context, dir string, waivers objection.Waivers) (dataset.Meta, error) {
	meta, shown, err := prepareDraft(ctx, dir)
	if err != nil {
		return meta, fmt.Errorf("complete data set: %w", err)
	}
	if meta, err = dataset.Seal(ctx, dir, meta); err != nil || shown == nil {
		return meta, err
	}
	if meta, err = shown.write(ctx, dir, &meta, waivers); err != nil {
		return meta, fmt.Errorf("complete data set: %s: %w", DraftImpressions, err)
	}
	return meta, nil
}

// prepareDraft writes the files that dataset.Seal needs. shown is nil without impressions.
func prepareDraft(ctx context.Context, dir string) (meta dataset.Meta, shown *draftImpressions, err error) {
	if meta, err = readDraft(dir); err != nil {
		return meta, nil, err
	}
	if shown, err = openDraftImpressions(ctx, dir, &meta); err != nil {
		return meta, nil, fmt.Errorf("%s: %w", DraftImpressions, err)
	}
	_, err = os.Stat(filepath.Join(dir, dataset.VectorsName))
	// The items outside the catalogue need the words, which an earlier call has not kept.
	if errors.Is(err, fs.ErrNotExist) || shown != nil && standin.Made(&meta) {
		var words *standin.Words
		if words, err = computeVectors(ctx, dir, &meta); shown != nil {
			shown.words = words
		}
	}
	return meta, shown, err
}

// readDraft reads the fields of dataset.json that cannot be counted.
func readDraft(dir string) (meta dataset.Meta, err error) {
	f, err := os.Open(filepath.Join(dir, dataset.MetaName))
	if err != nil {
		return meta, err
	}
	defer f.Close()
	if err := strictjson.Decode(f, &meta); err != nil {
		return meta, fmt.Errorf("parse %s: %w", dataset.MetaName, err)
	}
	return meta, nil
}

// computeVectors computes item vectors from the sequences and the texts, and writes them.
func computeVectors(ctx context.Context, dir string, meta *dataset.Meta) (*standin.Words, error) {
	texts, err := dataset.ReadDraftTexts(ctx, dir)
	if err != nil {
		return nil, err
	}
	history := standin.NewHistory(len(texts), meta)
	history.Text = texts
	meta.Items = len(texts)
	if err := dataset.ReadDraftUsers(ctx, dir, *meta, history.Add); err != nil {
		return nil, err
	}
	v, origin, err := history.Vectors(ctx)
	if err != nil {
		return nil, fmt.Errorf("compute stand-in vectors: %w", err)
	}
	meta.Vectors = origin
	// An incomplete file must not stay: the next call would take it for the user's own vectors.
	path := filepath.Join(dir, dataset.VectorsName)
	return history.Words, atomicfile.Write(path, 0o666, false, func(w io.Writer) error { return dataset.WriteVectors(w, v) })
}
