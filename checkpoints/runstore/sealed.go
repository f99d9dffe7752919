package runstore

import (
	"context"
	"errors"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// compareSealed is CompareWritten by the times inside the manifests, if both have been read. These
// times survive a copy of the store.
func compareSealed(a, b Checkpoint) int {
	if a.sealed.IsZero() || b.sealed.IsZero() || a.sealed.Equal(b.sealed) {
		return CompareWritten(a, b)
	}
	return a.sealed.Compare(b.sealed)
}

// readSealed reads the manifests of the few checkpoints that only a time can order: those of a run
// that has completed twice, and those of runs with the same number.
func (r *Reader) readSealed(ctx context.Context, store checkpoints.Store, c *Catalog) error {
	runs := map[int]int{} // by number
	for _, run := range c.Runs {
		runs[run.Number()]++
	}
	for _, run := range c.Runs {
		var rivals []*Checkpoint
		for i, cp := range run.Checkpoints {
			if cp.completesRun() || i == 0 && !run.IsComplete() {
				rivals = append(rivals, &run.Checkpoints[i])
			}
		}
		if len(rivals) == 1 && runs[run.Number()] == 1 {
			continue
		}
		for _, cp := range rivals {
			var err error
			if cp.sealed, err = r.readTime(ctx, store, cp.Dir); errors.Is(err, checkpoints.ErrUnavailable) {
				return err
			}
		}
	}
	c.sortRuns()
	return nil
}

// readTime returns the time in a checkpoint's manifest, which is zero after an error.
func (r *Reader) readTime(ctx context.Context, store checkpoints.Store, dir string) (time.Time, error) {
	ctx, cancel := r.limitRequest(ctx)
	defer cancel()
	m, _, err := checkpoints.ReadManifest(ctx, store, dir)
	if err != nil {
		return time.Time{}, err
	}
	return m.Volatile.Time, nil
}
