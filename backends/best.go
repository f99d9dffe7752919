package backends

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/retention"
	"github.com/ringleader-dev/ringleader/internal/runstore"
	"github.com/ringleader-dev/ringleader/job"
)

// FindBest returns the directory of the checkpoint with the best evaluation in a store. The notes
// say what may be better. The job must name its metric.
func FindBest(ctx context.Context, store checkpoints.Store) (dir string, notes []string, err error) {
	ranked, notes, err := ListBest(ctx, store)
	if err != nil {
		return "", nil, err
	}
	return ranked[0].Dir, notes, nil
}

// Ranked is a checkpoint, with the value of the job's metric.
type Ranked struct {
	checkpoints.Found
	Value  float64
	Metric string // its name
}

// ListBest is FindBest for all checkpoints that have a score. The best one comes first.
func ListBest(ctx context.Context, store checkpoints.Store) (ranked []Ranked, notes []string, err error) {
	var warnings strings.Builder
	r, err := Opener{}.chooseRun(ctx, store, "", "", &warnings)
	if err != nil {
		return nil, nil, WithStoreCode(err)
	}
	ranked, notes, err = r.ListBest(ctx)
	for warning := range strings.Lines(warnings.String()) {
		notes = append(notes, strings.TrimSpace(strings.TrimPrefix(warning, "ringleader: warning:")))
	}
	return ranked, notes, err
}

// ListBest returns the run's checkpoints that have a score, the best first. The notes say what may
// be better. The job must name its metric.
func (r *Run) ListBest(ctx context.Context) (ranked []Ranked, notes []string, _ error) {
	refuse := func(err error) error { return WithStoreCode(fmt.Errorf("find the best checkpoint: %w", err)) }
	own := *r
	if r.run != nil {
		own.listCheckpoints(false)
	}
	found := slices.DeleteFunc(slices.Clone(own.Checkpoints), func(f checkpoints.Found) bool { return !f.Committed })
	if r.doubt != nil || len(found) == 0 {
		return nil, nil, refuse(cmp.Or(r.doubt, errors.New("the run has none")))
	}
	scores, err := runstore.ReadScores(ctx, r.Store, r.Number, found[0].Dir)
	if err != nil || scores.Job.GuessesBest() {
		return nil, nil, refuse(cmp.Or(err, job.ErrNoMetric))
	}
	var steps, unknown []ringleader.Step
	for _, f := range found {
		steps = append(steps, f.Step)
		if _, isKnown := scores.Scores[f.Step]; !isKnown && f.Step >= scores.Settled {
			unknown = append(unknown, f.Step)
		}
	}
	scored := runstore.AttachScores(&scores.Ranking, steps)
	for _, i := range (retention.Policy{}).Rank(scored) {
		ranked = append(ranked, Ranked{Found: found[i], Value: scores.Metric.Orient(*scored[i].Score), Metric: scores.Metric.Name})
	}
	if len(ranked) == 0 {
		return nil, nil, refuse(errors.New("the curves have the metric of none; want the directory of a step"))
	}
	first := ranked[0]
	if len(unknown) > 0 {
		slices.Sort(unknown)
		notes = append(notes, fmt.Sprintf("the steps %v have no score; %s is the best of the others", unknown, first.Dir))
	}
	if scores.Scores[scores.ListSteps()[0]] > scores.Scores[first.Step] {
		notes = append(notes, "the best evaluation has no checkpoint; "+first.Dir+" is the best one that is left")
	}
	return ranked, notes, nil
}
