package open

import (
	"context"
	"io"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
)

// Run is the one run that a name means. A store can hold several.
type Run struct {
	Store checkpoints.Store // the caller closes it
	// Checkpoints are what the name stands for, in the order in which a reader tries them.
	Checkpoints []checkpoints.Found
	// Number selects the run's curves and log lines. 0: the store shows no run.
	Number int

	named *runstore.Named
}

func newRun(n *runstore.Named) *Run {
	return &Run{Store: n.Store, Checkpoints: n.Checkpoints, Number: n.Number, named: n}
}

// FindRun opens the run that a name means: see OpenRun, and docs/reference/runs.md. A
// checkpoint means the latest run that has written it. warn may be nil.
func (s Stores) FindRun(ctx context.Context, runURL string, warn io.Writer) (*Run, error) {
	n, err := s.Names().Resolve(ctx, runstore.Request{Name: runURL, Warn: warn})
	if err != nil {
		return nil, err
	}
	n.WarnOfDoubt(warn)
	return newRun(n), nil
}

// ListStored returns the complete checkpoints of all runs in the store, the named run's first. It
// also returns the numbers of the runs that have written each directory, from the lowest.
func (r *Run) ListStored() (stored []checkpoints.Found, writers map[string][]int) {
	return r.named.ListStored()
}

// FindBestOfOthers returns, by directory, the store's other runs whose best checkpoint it is.
func (r *Run) FindBestOfOthers(ctx context.Context) map[string][]int {
	return r.named.FindBestOfOthers(ctx)
}

// FindStep returns the directory of the run's checkpoint at a step.
func (r *Run) FindStep(step ringleader.Step) (string, error) { return r.named.FindStep(step) }

// SelectNumber makes r stand for the run with a number, such as a job's, if the store has that run.
func (r *Run) SelectNumber(number int) {
	r.named.SelectNumber(number)
	*r = *newRun(r.named)
}

// ListBest returns the run's checkpoints that have a score, the best first. The notes say what may
// be better. The job must name its metric.
func (r *Run) ListBest(ctx context.Context) (ranked []Ranked, notes []string, _ error) {
	found, notes, err := r.named.ListBest(ctx)
	for _, c := range found {
		ranked = append(ranked, Ranked(c))
	}
	return ranked, notes, err
}

// Ranked is a checkpoint, with the value of the job's metric.
type Ranked struct {
	checkpoints.Found
	Value  float64
	Metric string // its name
}
