// Package runstore sorts the checkpoints of a store into runs, and decides which run a name means.
// Commands and workers take checkpoints and scores from a Run, so none of them can mix two runs.
// Begin with Resolver.
package runstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/object"
)

// ParallelReads is the number of checkpoints that are read at the same time.
const ParallelReads = 16

// Checkpoint is a complete checkpoint directly below the root of a store.
type Checkpoint struct {
	checkpoints.Found
	Written time.Time // when its manifest was stored, by the store's clock
	// Joined is when its manifest or its origin was last stored. A later run that reaches the same
	// state writes only the origin.
	Joined   time.Time
	IsShared bool // several runs have written it; set only in a Run
	// Origin is nil if it is missing or cannot be read. In a Run, it is that run's entry.
	Origin *checkpoints.Origin
	// Problem says why an existing origin cannot be read: it is damaged, or the store denies it.
	Problem error

	sealed time.Time // see readSealed; zero unless it matters
}

// IsDenied reports whether the store refuses to read the checkpoint, as it does for archived files.
func (c Checkpoint) IsDenied() bool { return errors.Is(c.Problem, checkpoints.ErrDenied) }

// IsResult reports whether a job has ended with the checkpoint, after all its steps.
func (c Checkpoint) IsResult() bool { return c.Origin != nil && c.Origin.End != nil }

// hasFailed reports whether the checkpoint is a result that has failed its required evaluation.
func (c Checkpoint) hasFailed() bool { return c.IsResult() && c.Origin.End.Failed }

// CompareWritten orders checkpoints by when they were written, the oldest first. Some stores have
// only whole seconds, so the step decides between equal times.
func CompareWritten(a, b Checkpoint) int {
	return cmp.Or(a.Written.Compare(b.Written), cmp.Compare(a.Step, b.Step))
}

// Catalog is the content of a store at one moment.
type Catalog struct {
	Listed      []checkpoints.Found // all directories, also unfinished and nested ones
	Checkpoints []Checkpoint        // the highest step first
	Runs        []*Run              // the latest first; each has a checkpoint
}

// Reader reads catalogs, and reads an origin again only if its file has changed. The zero Reader is
// ready for use by one goroutine.
type Reader struct {
	Limit   time.Duration // of each request; 0: none
	origins map[fileVersion]*checkpoints.Origin
}

type fileVersion struct {
	store, name    string
	size, modified int64
}

// Read returns the catalog of a store.
func Read(ctx context.Context, store checkpoints.Store) (*Catalog, error) {
	return new(Reader).Read(ctx, store)
}

// Read returns the catalog of a store. An error that wraps checkpoints.ErrDenied means that the
// store may not be listed. A denied origin is only the Problem of its checkpoint.
func (r *Reader) Read(ctx context.Context, store checkpoints.Store) (*Catalog, error) {
	var files []checkpoints.Info
	err := object.RetryDenied(ctx, func() (err error) {
		ctx, cancel := r.limitRequest(ctx)
		defer cancel()
		files, err = store.List(ctx, "")
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list checkpoints: %w", err)
	}
	written := map[string]time.Time{}
	joined := map[string]time.Time{}
	versions := map[string]fileVersion{}
	for _, f := range files {
		switch path.Base(f.Name) {
		case checkpoints.ManifestName:
			written[path.Dir(f.Name)] = f.Modified
		case checkpoints.OriginName:
			versions[path.Dir(f.Name)] = fileVersion{store.URL(), f.Name, f.Size, f.Modified.UnixNano()}
		default:
			continue
		}
		if dir := path.Dir(f.Name); f.Modified.After(joined[dir]) {
			joined[dir] = f.Modified
		}
	}
	c := &Catalog{Listed: checkpoints.FindAmong(files)}
	for _, f := range c.Listed {
		if f.Committed && path.Base(f.Dir) == f.Dir {
			c.Checkpoints = append(c.Checkpoints, Checkpoint{Found: f, Written: written[f.Dir], Joined: joined[f.Dir], Origin: r.origins[versions[f.Dir]]})
		}
	}
	err = object.RetryDenied(ctx, func() error { return r.readOrigins(ctx, store, c, versions) })
	if err != nil && !errors.Is(err, checkpoints.ErrDenied) {
		return nil, err
	}
	// Retention may have deleted a checkpoint since the listing.
	c.Checkpoints = slices.DeleteFunc(c.Checkpoints, func(cp Checkpoint) bool {
		return errors.Is(cp.Problem, checkpoints.ErrNotExist) && !cp.IsDenied()
	})
	r.origins = map[fileVersion]*checkpoints.Origin{}
	for _, cp := range c.Checkpoints {
		r.origins[versions[cp.Dir]] = cp.Origin
	}
	c.sortIntoRuns()
	if err := r.readSealed(ctx, store, c); err != nil {
		return nil, err
	}
	return c, nil
}

func (r *Reader) limitRequest(ctx context.Context) (context.Context, context.CancelFunc) {
	if r.Limit == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, r.Limit)
}

// readOrigins reads the listed origins that a catalog lacks. It returns checkpoints.ErrDenied if
// the store has denied any.
func (r *Reader) readOrigins(ctx context.Context, store checkpoints.Store, c *Catalog, listed map[string]fileVersion) error {
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(ParallelReads)
	for i := range c.Checkpoints {
		cp := &c.Checkpoints[i]
		file, isListed := listed[cp.Dir]
		if !isListed || cp.Origin != nil {
			continue
		}
		reads.Go(func() error {
			ctx, cancel := r.limitRequest(ctx)
			defer cancel()
			text, err := checkpoints.ReadObject(ctx, store, file.name, checkpoints.MaxOrigin)
			if err == nil {
				cp.Origin, err = checkpoints.DecodeOrigin(text)
			}
			cp.Problem = err
			if cp.IsDenied() || checkpoints.IsDamage(err) {
				return nil
			}
			return err
		})
	}
	if err := reads.Wait(); err != nil {
		return err
	}
	if slices.ContainsFunc(c.Checkpoints, Checkpoint.IsDenied) {
		return checkpoints.ErrDenied
	}
	return nil
}

// sortIntoRuns gives each checkpoint to every run that has written it. If its origin cannot be
// read, it goes to the first run of a store that shows no later one, and otherwise to no run.
func (c *Catalog) sortIntoRuns() {
	hasLaterRun := slices.ContainsFunc(c.Checkpoints, func(cp Checkpoint) bool { return cp.Origin.RunNumber() > checkpoints.FirstRun })
	byNumber := map[int][]*Run{}
	for _, cp := range c.Checkpoints {
		if cp.Problem != nil && hasLaterRun {
			continue
		}
		cp.IsShared = cp.Origin.IsShared()
		for _, writer := range cp.Origin.ListWriters() {
			number := writer.RunNumber()
			run := findRun(byNumber[number], writer)
			if run == nil {
				run = &Run{}
				byNumber[number] = append(byNumber[number], run)
				c.Runs = append(c.Runs, run)
			}
			cp.Origin = writer
			run.Origin = cmp.Or(run.Origin, writer)
			run.Checkpoints = append(run.Checkpoints, cp)
		}
	}
	c.sortRuns()
}

func (c *Catalog) sortRuns() {
	slices.SortStableFunc(c.Runs, func(a, b *Run) int {
		return cmp.Or(cmp.Compare(b.Number(), a.Number()), compareSealed(b.Newest(), a.Newest()))
	})
}

// Restore gives a checkpoint back to a run that is known to have ended with it, if the checkpoint's
// origin no longer says so. Version 0.9 recorded only the last writer, and files can be damaged.
func (c *Catalog) Restore(origin checkpoints.Origin, dir string) {
	i := slices.IndexFunc(c.Checkpoints, func(cp Checkpoint) bool { return cp.Dir == dir })
	run := c.Find(&origin)
	if i < 0 || run.Has(dir) {
		return
	}
	if run != nil && run.Newest().Step > c.Checkpoints[i].Step {
		return // the run has gone on, and may have deleted it before another run wrote it again
	}
	if run == nil {
		run = &Run{Origin: &origin}
		c.Runs = append(c.Runs, run)
	}
	cp := c.Checkpoints[i]
	origin.End = nil
	if cp.IsResult() {
		origin.End = cp.Origin.End
	}
	cp.Origin = &origin
	run.Checkpoints = append(run.Checkpoints, cp)
	slices.SortStableFunc(run.Checkpoints, func(a, b Checkpoint) int { return cmp.Compare(b.Step, a.Step) })
	c.sortRuns()
}
