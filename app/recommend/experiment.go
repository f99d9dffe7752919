package recommend

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/dataset/served/join"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/recommender/experiment"
)

// OpenServed opens a served log for reading. The caller closes its store.
func OpenServed(ctx context.Context, stores open.Stores, url string) (l *join.Log, err error) {
	l = &join.Log{}
	if open.IsLocal(url) {
		if l.Dir, err = open.LocalPath(url); err != nil {
			return nil, err
		}
	}
	l.Store, err = stores.OpenStore(ctx, url)
	return l, err
}

// useServed opens a served log for the time of a call, which gets nil if the URL is empty.
func useServed(ctx context.Context, stores open.Stores, url string, e *edition, log *slog.Logger, use func(*served.Writer) error) error {
	if url == "" {
		return use(nil)
	}
	place, err := OpenServed(ctx, stores, url)
	if err != nil {
		return fmt.Errorf("--served %s: %w", url, err)
	}
	defer place.Store.Close()
	if place.Dir != "" {
		e.data.passModesTo(place.Store)
		err = makeServedFolders(place.Dir, e)
	}
	var w *served.Writer
	if err == nil {
		w, err = served.NewWriter(ctx, place.Store, log)
	}
	if err != nil {
		return exitcode.With(exitcode.Input, fmt.Errorf("--served %s: %w; want a place to which the server may write", url, err))
	}
	return errors.Join(use(w), open.WithStoreCode(w.Close()))
}

// makeServedFolders lets nobody into a new log who cannot read the data set. A data set on S3 has
// no modes to go by, so its log is private. Folders that exist keep their modes.
func makeServedFolders(dir string, e *edition) error {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	mode := e.data.modes.Dir()
	if !open.IsLocal(e.places.data) {
		mode = 0o700
	}
	for _, name := range []string{served.PagesDir, served.ActionsDir, served.StatusDir} {
		path := filepath.Join(dir, name)
		err := os.Mkdir(path, mode)
		if err == nil {
			err = e.data.modes.Apply(path)
		}
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

// ExperimentOptions are the flags of ringleader experiment.
type ExperimentOptions struct {
	Served, Windows, Experiment string
	From, Until                 string // times, or dates; Until includes its date
	Waivers                     objection.Waivers
}

// ReportExperiment compares the arms of an experiment.
func ReportExperiment(ctx context.Context, stores open.Stores, o ExperimentOptions) (*experiment.Report, error) {
	options, err := o.parseFlags()
	if err != nil {
		return nil, exitcode.With(exitcode.Usage, err)
	}
	if options.Log, err = OpenServed(ctx, stores, o.Served); err != nil {
		return nil, err
	}
	defer options.Log.Store.Close()
	counts, err := join.CountExperiment(ctx, options)
	if err != nil {
		return nil, open.WithStoreCode(err)
	}
	return experiment.NewReport(counts, options.Windows, o.Waivers)
}

func (o *ExperimentOptions) parseFlags() (options join.ExperimentOptions, err error) {
	options.Experiment, options.IsUsable = o.Experiment, experiment.CanCompare
	options.Now = time.Now()
	if options.Windows, err = served.ParseWindows(o.Windows); err != nil {
		return options, fmt.Errorf("--windows %w", err)
	}
	if o.From != "" {
		if options.FromMS, err = importer.ParseTime(o.From); err != nil {
			return options, fmt.Errorf("--from %w", err)
		}
	}
	if day, err := time.Parse(time.DateOnly, o.Until); err == nil {
		options.EndMS = day.AddDate(0, 0, 1).UnixMilli()
	} else if o.Until != "" {
		if options.EndMS, err = importer.ParseTime(o.Until); err != nil {
			return options, fmt.Errorf("--until %w", err)
		}
	}
	return options, nil
}
