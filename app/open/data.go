package open

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/scratch"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// DataCache returns the directory of decoded data sets in Cache, or "" without one.
func (o Opener) DataCache() string {
	if o.Cache == "" {
		return ""
	}
	return filepath.Join(o.Cache, "data")
}

// openDataSource opens the store of a data set, and a directory for its decoded files.
func (o Opener) openDataSource(ctx context.Context, dataURL string) (_ dataset.Source, cache string, release func() error, err error) {
	store, err := o.Stores.OpenStore(ctx, dataURL)
	if err != nil {
		return nil, "", nil, err
	}
	cache = o.DataCache()
	clean := func() error { return dataset.PruneCache(cache, dataset.CacheLimit{}, time.Now()) }
	if cache == "" {
		temp, err := scratch.CreateTemp("ringleader-data-")
		if err != nil {
			store.Close()
			return nil, "", nil, err
		}
		cache, clean = temp.Path, temp.Remove
	}
	return store, cache, func() error { store.Close(); return clean() }, nil
}

// OpenData opens a data set without users. closeData closes it, and removes its decoded files
// unless they are in Cache.
func (o Opener) OpenData(ctx context.Context, dataURL string) (data *dataset.Dataset, closeData func() error, err error) {
	src, cache, release, err := o.openDataSource(ctx, dataURL)
	if err != nil {
		return nil, nil, err
	}
	if data, err = dataset.Open(ctx, src, cache); err != nil {
		return nil, nil, errors.Join(explainDataError("data set", dataURL, err), release())
	}
	return data, func() error { return errors.Join(data.Close(), release()) }, nil
}

// OpenAllData is OpenData, and loads all users and the texts of the items.
func (o Opener) OpenAllData(ctx context.Context, dataURL string) (*dataset.Dataset, func() error, error) {
	data, closeData, err := o.OpenData(ctx, dataURL)
	if err != nil {
		return nil, nil, err
	}
	if err := data.LoadAll(ctx); err != nil {
		return nil, nil, errors.Join(err, closeData())
	}
	return data, closeData, nil
}

// ReadDataMeta reads the description of a data set.
func (o Opener) ReadDataMeta(ctx context.Context, dataURL string) (dataset.Meta, error) {
	store, err := o.Stores.OpenStore(ctx, dataURL)
	if err != nil {
		return dataset.Meta{}, err
	}
	defer store.Close()
	meta, err := dataset.ReadMeta(ctx, store)
	if err != nil {
		return dataset.Meta{}, explainDataError("data set", dataURL, err)
	}
	return meta, nil
}

// explainDataError attaches an exit code, and says "no data set is there" if the store has no
// dataset.json.
func explainDataError(field, dataURL string, err error) error {
	if errors.Is(err, checkpoints.ErrNotExist) && !errors.Is(err, file.ErrSymlink) && strings.Contains(err.Error(), "open "+dataset.MetaName) {
		err = fmt.Errorf("no data set is there: %s %w", dataset.MetaName, checkpoints.ErrNotExist)
	}
	return WithStoreCode(fmt.Errorf("%s %s: %w", field, dataURL, err))
}

// ReadJob reads a job file and the text of its program, and overrides fields with set. It needs
// neither Python nor the data. The notes are about the file.
func ReadJob(path string, set []string) (spec job.Spec, notes []string, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return job.Spec{}, nil, exitcode.With(exitcode.Input, fmt.Errorf("read job file: %w", err))
	}
	dir, err := filepath.Abs(filepath.Dir(path))
	if err != nil {
		return job.Spec{}, nil, err
	}
	if spec, notes, err = job.ParseForOpening(text, dir, set...); err == nil {
		err = readSource(&spec)
	} else if filepath.Ext(path) == ".py" {
		err = fmt.Errorf("want YAML or JSON, not Python. If it defines dataset, model and loss, make a job file with "+
			"`ringleader job init %[1]s > job.yaml`. If it is a script for Lightning or Hugging Face, use `ringleader run %[1]s`", path)
	}
	if err != nil {
		return job.Spec{}, nil, exitcode.With(exitcode.Input, fmt.Errorf("job file %s: %w", path, err))
	}
	if p := &spec.What.Program; p.Script {
		notes = append(notes, "the job runs "+filepath.Base(p.File)+" only up to its call of fit or train; checkpoint export --dir writes the trained model, "+
			"and run --resume runs the rest of the script")
	}
	return spec, append(notes, noteUnusedLock(&spec.What.Program)...), nil
}

// readSource gives a job the text of its program, unless the job has it.
func readSource(spec *job.Spec) error {
	p := &spec.What.Program
	if !spec.What.HasProgram() || p.Source != "" {
		return nil
	}
	source, err := os.ReadFile(p.File)
	if err != nil {
		return fmt.Errorf("what.program.file: %w", err)
	}
	p.Source = string(source)
	return spec.Validate() // the file may be too long
}

// notedModel is a model with notes about its job file.
type notedModel struct {
	training.Trainable
	former []string
}

// Notes returns the notes about the job file, then those of the model.
func (m notedModel) Notes() []string { return append(slices.Clip(m.former), m.Trainable.Notes()...) }

// pinDataSet is PinData for a job with one of Ringleader's networks.
func (j Opening) pinDataSet(ctx context.Context, spec *job.Spec) (training.Trainable, error) {
	store, err := j.Opener.Stores.OpenStore(ctx, spec.What.Data)
	if err != nil {
		return nil, fmt.Errorf("what.data: %w", err)
	}
	defer store.Close()
	meta, err := dataset.ReadMeta(ctx, store)
	if err != nil {
		return nil, explainDataError("what.data", spec.What.Data, err)
	}
	if d := spec.What.DataDigest; d != "" && !meta.IsData(d) {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("what.data_digest %s: the data set at %s has %s", d, spec.What.Data, meta.Digest))
	}
	spec.What.DataDigest, spec.What.DataVersion = meta.Digest, meta.FindNewVersion()
	if every := spec.How.Evaluate.Every; every > 0 && meta.Holdout == 0 && !meta.HasLeaveOneOut() && spec.What.Task != recspec.TaskRank {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("how.evaluate.every %d: the data set was imported with --holdout 0 and has no users to evaluate; want 0", every))
	}
	if err := j.pinEncoding(ctx, &spec.What, meta.Ranking); err != nil {
		return nil, err
	}
	m, err := model.NewTrainable(spec.What, meta)
	if err != nil {
		return nil, exitcode.With(exitcode.Input, err)
	}
	return m, nil
}
