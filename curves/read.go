package curves

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
)

// readers is the number of files that Read reads at the same time.
const readers = 16

// maxNamed is the number of unreadable files that an error names.
const maxNamed = 4

// maxFile is the largest file that is read into memory, in bytes.
const maxFile = 1 << 30

// Read returns the curves in a run's store, sorted by name: none if the run has stored none yet. It
// also reads files of events that other programs have put there. After damage to a file, Read
// returns what it could read, and an error that wraps checkpoints.ErrCorrupt. It does the same with
// checkpoints.ErrDenied if the store denies a file.
func Read(ctx context.Context, store checkpoints.Store) ([]Series, error) {
	return ReadRun(ctx, store, 0)
}

// ReadRun is Read for one of the runs in a store, by its number: see checkpoints.Origin. A file
// that records no run counts for every run, and the run 0 stands for all files.
func ReadRun(ctx context.Context, store checkpoints.Store, run int) ([]Series, error) {
	return ReadRunSince(ctx, store, run, time.Time{})
}

// ReadRunSince is ReadRun for a run that began at a known time on its workers' clock. It does not
// fetch the files that were written before.
func ReadRunSince(ctx context.Context, store checkpoints.Store, run int, began time.Time) ([]Series, error) {
	files, err := readFiles(ctx, store, run, began)
	if files == nil {
		return nil, err
	}
	return joinFiles(files), err
}

// readFiles returns the events of each file, the oldest file first. After damage or a denial it
// returns them with an error, and after other errors nil. The files of other runs have no events.
func readFiles(ctx context.Context, store checkpoints.Store, run int, began time.Time) ([][]event, error) {
	objects, err := store.List(ctx, Dir+"/")
	if err != nil {
		return nil, fmt.Errorf("list curves: %w", err)
	}
	files, damages := make([][]event, len(objects)), make([]error, len(objects))
	reading, ctx := errgroup.WithContext(ctx)
	reading.SetLimit(readers)
	for i, o := range objects {
		written, _, hasTime := parseName(o.Name)
		if !strings.Contains(o.Name, "tfevents") || hasTime && written < began.Unix() {
			continue
		}
		reading.Go(func() error {
			file, err := checkpoints.ReadObject(ctx, store, o.Name, maxFile)
			if errors.Is(err, checkpoints.ErrDenied) { // it may be an archived file of another run
				damages[i] = fmt.Errorf("read curves: %w", err)
				return nil
			} else if err != nil {
				return err
			}
			events, err := decodeFile(file)
			if isOfOtherRun(events, run) {
				return nil
			}
			files[i] = events
			if err != nil {
				damages[i] = fmt.Errorf("%s: %w: %w", o.Name, checkpoints.ErrCorrupt, err)
			}
			return nil
		})
	}
	if err := reading.Wait(); err != nil {
		return nil, fmt.Errorf("read curves: %w", err)
	}
	damages = slices.DeleteFunc(damages, func(err error) bool { return err == nil })
	if more := len(damages) - maxNamed; more > 0 {
		damages = append(damages[more:], fmt.Errorf("%d older files cannot be read either", more))
	}
	return files, errors.Join(damages...)
}

// joinFiles makes curves from the events of files, the oldest file first. Later events replace
// earlier ones of the same step.
func joinFiles(files [][]event) []Series {
	curves := map[string]*Series{}
	for _, events := range files {
		for _, e := range events {
			if e.start {
				for _, s := range curves {
					s.cutFrom(e.step)
				}
			}
			for _, v := range e.values {
				s := curves[v.Name]
				if s == nil {
					s = &Series{Name: v.Name}
					curves[v.Name] = s
				}
				s.addPoint(e.step, e.time, v.Value)
			}
		}
	}
	list := make([]Series, 0, len(curves))
	for _, s := range curves {
		if len(s.Steps) > 0 {
			list = append(list, *s)
		}
	}
	slices.SortFunc(list, func(a, b Series) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// ListRunsAt yields the run of each file of curves that ends at a step, the newest file first. It
// skips files that cannot be read. The run is 0 if a file does not record it.
func ListRunsAt(ctx context.Context, store checkpoints.Store, step ringleader.Step) iter.Seq[int] {
	return func(yield func(int) bool) {
		objects, _ := store.List(ctx, Dir+"/")
		for _, o := range slices.Backward(objects) {
			if _, last, isOwn := parseName(o.Name); !isOwn || last != step {
				continue
			}
			file, _ := checkpoints.ReadObject(ctx, store, o.Name, maxFile)
			if events, _ := decodeFile(file); len(events) > 0 && !yield(events[0].run) {
				return
			}
		}
	}
}
