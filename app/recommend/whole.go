package recommend

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/filemodes"
	"github.com/ringleader-dev/ringleader/internal/scratch"
)

// present is a data set as of a time, with all users, for commands that serve a model.
type present struct {
	*dataset.Dataset
	sample *dataset.Dataset // of the users, for the terms of the score
	stored *dataset.Dataset // the same as Dataset, unless that is a copy with the late items
	digest string           // of the stored data set
	asOfMS int64
	modes  filemodes.Modes // for the files that are made from it
	closers
}

// noteLaterFit says if the score is fitted on a copy of the data set with a later cut.
func (p *present) noteLaterFit(warn io.Writer) {
	if p.Meta().Digest != p.digest {
		printNotes(warn, "the score is fitted with the actions and items after the cut too, so its weights differ from those of evaluate; "+
			"--as-of cut gives the same ones")
	}
}

// passModesTo keeps those out of a local store's new files who cannot read the data set.
func (p *present) passModesTo(out checkpoints.Store) {
	if local, ok := out.(*file.Store); ok {
		local.SetModes(p.modes)
	}
}

// closers are functions that release resources, in the order in which these were opened.
type closers []func() error

func (c closers) close() (err error) {
	for i := range c {
		err = errors.Join(err, c[len(c)-1-i]())
	}
	return err
}

// openPresent opens a data set as of the time of --as-of. With late, a time after the cut also has
// the items that came after the cut. Programs and rankers cannot read these: they know items by
// their numbers. It hides the users in the ledger of erasures.
func openPresent(ctx context.Context, opener open.Opener, dataURL, asOf string, late bool) (_ *present, err error) {
	data, closeData, err := opener.OpenData(ctx, dataURL)
	if err != nil {
		return nil, err
	}
	m := data.Meta()
	p := &present{Dataset: data, stored: data, digest: m.Digest, modes: dataset.FindModes(data.Source()), closers: closers{closeData}}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.close())
		}
	}()
	if p.asOfMS, err = parseAsOf(asOf, m); err != nil {
		return nil, exitcode.With(exitcode.Usage, fmt.Errorf("--as-of %w", err))
	}
	if late && importer.EndsAtCut(&m) && (p.asOfMS > m.CutMS || asOf == asOfEnd) {
		if asOf == asOfEnd {
			p.asOfMS = 1 << 62 // the last action may be a late one
		}
		whole, closeWhole, err := openWhole(ctx, data, p.asOfMS)
		if err != nil {
			return nil, open.WithStoreCode(fmt.Errorf("data set %s: %w", dataURL, err))
		}
		p.Dataset, p.closers = whole, append(p.closers, closeWhole)
		if asOf == asOfEnd {
			p.asOfMS = whole.Meta().LastMS
		}
	}
	erased, err := readLedger(ctx, opener, data)
	if err != nil {
		return nil, err
	}
	p.Hide(ctx, erased)
	if err := p.LoadAll(ctx); err != nil {
		return nil, err
	}
	if p.sample, err = p.OpenSampleOfAll(ctx); err != nil {
		return nil, err
	}
	p.closers = append(p.closers, p.sample.Close)
	return p, nil
}

// openWhole opens a temporary copy of a data set that also has its late items, without users; see
// importer.WriteWhole.
func openWhole(ctx context.Context, data *dataset.Dataset, cutMS int64) (*dataset.Dataset, func() error, error) {
	temp, err := scratch.CreateTemp("ringleader-whole-")
	if err != nil {
		return nil, nil, err
	}
	dir := filepath.Join(temp.Path, "data")
	var whole *dataset.Dataset
	if _, err = importer.WriteWhole(ctx, data, dir, cutMS); err == nil {
		whole, err = dataset.Open(ctx, dataset.Dir(dir), filepath.Join(temp.Path, "cache"))
	}
	if err != nil {
		return nil, nil, errors.Join(err, temp.Remove())
	}
	return whole, closers{temp.Remove, whole.Close}.close, nil
}
