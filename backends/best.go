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
	"github.com/ringleader-dev/ringleader/curves"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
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
	Value float64
}

// ListBest is FindBest for all checkpoints that have a score. The best one comes first.
func ListBest(ctx context.Context, store checkpoints.Store) (ranked []Ranked, notes []string, err error) {
	var warning strings.Builder
	found, err := ListRun(ctx, store, "", &warning)
	if warning.Len() > 0 {
		notes = append(notes, strings.TrimSpace(strings.TrimPrefix(warning.String(), "ringleader: warning:")))
	}
	if err != nil {
		return nil, nil, WithStoreCode(err)
	}
	if found = slices.DeleteFunc(found, func(f checkpoints.Found) bool { return !f.Committed }); len(found) == 0 {
		return nil, nil, exitcode.With(exitcode.Input, errors.New("find the best checkpoint: the run has none"))
	}
	newest := found[0]
	// Scores are known only by step, and must not be credited to an earlier run in the same store.
	origin, err := checkpoints.ReadOrigin(ctx, store, newest.Dir)
	if origin.RunNumber() > checkpoints.FirstRun {
		found, err = checkpoints.SelectRun(ctx, store, found, newest.Dir)
	}
	if err != nil && !checkpoints.IsDamage(err) {
		return nil, nil, WithStoreCode(err)
	}
	ranking, err := readRanking(ctx, store, newest)
	if err != nil {
		return nil, nil, fmt.Errorf("find the best checkpoint: %w", err)
	}
	var unknown []ringleader.Step
	for _, f := range slices.Backward(found) {
		if score, known := ranking.Scores[f.Step]; known {
			ranked = append(ranked, Ranked{f, ranking.Metric.Orient(score)})
		} else if f.Step >= ranking.Settled {
			unknown = append(unknown, f.Step)
		}
	}
	if len(ranked) == 0 {
		return nil, nil, exitcode.With(exitcode.Input, errors.New("find the best checkpoint: the curves have the metric of none; want the directory of a step"))
	}
	slices.SortStableFunc(ranked, func(a, b Ranked) int { return ranking.Compare(a.Step, b.Step) })
	first := ranked[0]
	if len(unknown) > 0 {
		notes = append(notes, fmt.Sprintf("the steps %v have no score; %s is the best of the others", unknown, first.Dir))
	}
	if ranking.Scores[ranking.ListSteps()[0]] > ranking.Scores[first.Step] {
		notes = append(notes, "the best evaluation has no checkpoint; "+first.Dir+" is the best one that is left")
	}
	return ranked, notes, nil
}

// readRanking returns the scores of a run by the metric of its newest checkpoint. The curves lack
// what a worker has not stored before it died.
func readRanking(ctx context.Context, store checkpoints.Store, newest checkpoints.Found) (ranking curves.Ranking, _ error) {
	m, _, err := checkpoints.ReadManifest(ctx, store, newest.Dir)
	if err != nil {
		return ranking, WithStoreCode(err)
	}
	text, errJob := checkpoints.ReadJob(ctx, store, newest.Dir, m)
	record, errRecord := checkpoints.ReadRecord(ctx, store, newest.Dir, m)
	if err := cmp.Or(errJob, errRecord); err != nil {
		return ranking, WithStoreCode(err)
	}
	spec, err := job.FromCanonical(text)
	if err != nil || spec.GuessesBest() {
		return ranking, exitcode.With(exitcode.Input, cmp.Or(err, job.ErrNoMetric))
	}
	ranking, err = curves.ReadRanking(ctx, spec.Metric(), record, newest.Step, store)
	return ranking, WithStoreCode(err)
}
