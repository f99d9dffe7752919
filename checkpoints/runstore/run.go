package runstore

import (
	"cmp"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// Run is one run in a store.
type Run struct {
	Origin      *checkpoints.Origin // nil: none of its checkpoints has one
	Checkpoints []Checkpoint        // the highest step first
}

// Number returns the number of the run in its store.
func (r *Run) Number() int { return r.Origin.RunNumber() }

// Newest returns the checkpoint that has completed the run, or else the one with the highest step.
// A run whose last steps were trained again with other bits has completed twice; the later counts.
func (r *Run) Newest() Checkpoint {
	newest := r.Checkpoints[0]
	for _, c := range r.Checkpoints {
		if c.completesRun() && (!newest.completesRun() || compareSealed(c, newest) > 0) {
			newest = c
		}
	}
	return newest
}

func (c Checkpoint) completesRun() bool { return c.IsResult() && c.Origin.End.Complete }

// IsComplete reports whether the run has trained to its end, and not only to a how.stop_at.
func (r *Run) IsComplete() bool { return r.Newest().completesRun() }

// HasSucceeded reports whether the run has completed, and has not failed a required evaluation.
func (r *Run) HasSucceeded() bool { return r.IsComplete() && !r.Newest().hasFailed() }

// Has reports whether the run, which may be nil, has written a checkpoint.
func (r *Run) Has(dir string) bool {
	return r != nil && slices.ContainsFunc(r.Checkpoints, func(c Checkpoint) bool { return c.Dir == dir })
}

func findFirst(runs []*Run, matches func(*Run) bool) *Run {
	if i := slices.IndexFunc(runs, matches); i >= 0 {
		return runs[i]
	}
	return nil
}

func findRun(runs []*Run, origin *checkpoints.Origin) *Run {
	return findFirst(runs, func(r *Run) bool { return r.Origin.IsSameRun(origin) })
}

// Find returns the run that an origin belongs to, or nil. The nil origin belongs to the first run.
func (c *Catalog) Find(origin *checkpoints.Origin) *Run { return findRun(c.Runs, origin) }

// FindNumber returns the run with a number, or nil.
func (c *Catalog) FindNumber(number int) *Run {
	return findFirst(c.Runs, func(r *Run) bool { return r.Number() == number })
}

// FindNonce returns the run that has a checkpoint with a nonce, or nil. Attempts that began at the
// same time have each drawn one.
func (c *Catalog) FindNonce(nonce string) *Run {
	hasNonce := func(cp Checkpoint) bool { return nonce != "" && cp.Origin != nil && cp.Origin.Nonce == nonce }
	return findFirst(c.Runs, func(r *Run) bool { return slices.ContainsFunc(r.Checkpoints, hasNonce) })
}

// FindWriter returns the latest run that has written a checkpoint, or nil.
func (c *Catalog) FindWriter(dir string) *Run {
	return findFirst(c.Runs, func(r *Run) bool { return r.Has(dir) })
}

// findHighest returns the latest of the runs that have the highest step, or nil.
func (c *Catalog) findHighest() *Run {
	if len(c.Runs) == 0 {
		return nil
	}
	return slices.MaxFunc(c.Runs, func(a, b *Run) int { return cmp.Compare(a.Newest().Step, b.Newest().Step) })
}

// FindResult returns the run that the store's name means: the latest one that has succeeded, or
// else the latest completed one, or else the one with the highest step. It is nil without a run.
func (c *Catalog) FindResult() *Run {
	return cmp.Or(findFirst(c.Runs, (*Run).HasSucceeded), findFirst(c.Runs, (*Run).IsComplete), c.findHighest())
}

// FindResumable returns the run that a job continues if --resume names its own store: the one with
// the highest step, unless a later one has completed. It is nil if the store has no run.
func (c *Catalog) FindResumable() *Run {
	highest := c.findHighest()
	return findFirst(c.Runs, func(r *Run) bool { return r == highest || r.IsComplete() })
}

// NextNumber returns the number for a run that begins now. A checkpoint whose origin cannot be read
// may be all that shows of a run, so it uses up a number, unless it is older than the known runs.
func (c *Catalog) NextNumber() int {
	if len(c.Runs) == 0 {
		return checkpoints.FirstRun
	}
	latest := c.Runs[0]
	first := slices.MinFunc(latest.Checkpoints, CompareWritten)
	next := latest.Number() + 1
	for _, cp := range c.Checkpoints {
		if cp.Problem != nil && CompareWritten(cp, first) > 0 {
			next++
		}
	}
	return next
}
