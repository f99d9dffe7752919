package backends

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/curves"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
)

// FindBest returns the directory of the checkpoint with the best evaluation in a store. The notes
// say what may be better. The job must name its metric.
func FindBest(ctx context.Context, store checkpoints.Store) (dir string, notes []string, err error) {
	found, err := checkpoints.List(ctx, store, "")
	if err != nil {
		return "", nil, WithStoreCode(err)
	}
	if found = slices.DeleteFunc(found, func(f checkpoints.Found) bool { return !f.Committed }); len(found) == 0 {
		return "", nil, exitcode.With(exitcode.Input, errors.New("find the best checkpoint: the run has none"))
	}
	slices.SortFunc(found, func(a, b checkpoints.Found) int { return cmp.Compare(a.Step, b.Step) })
	newest := found[len(found)-1]
	scores, record, err := readScores(ctx, store, newest.Dir)
	if err != nil {
		return "", nil, fmt.Errorf("find the best checkpoint: %w", err)
	}
	best := math.Inf(-1)
	var unknown []ringleader.Step // a record covers all steps before the newest
	for _, f := range found {
		if score, known := scores[f.Step]; known && score >= best {
			dir, best = f.Dir, score
		} else if !known && (record.Step == 0 || f.Step == newest.Step) {
			unknown = append(unknown, f.Step)
		}
	}
	if dir == "" {
		return "", nil, exitcode.With(exitcode.Input, errors.New("find the best checkpoint: the curves have the metric of none; want the directory of a step"))
	}
	if len(unknown) > 0 {
		notes = append(notes, fmt.Sprintf("the curves have no evaluation of the steps %v; %s is the best of the others", unknown, dir))
	}
	if slices.Max(slices.Collect(maps.Values(scores))) > best {
		notes = append(notes, "the best evaluation has no checkpoint; "+dir+" is the best one that is left")
	}
	return dir, notes, nil
}

// readScores returns the scores of a run by step, and the record in its newest checkpoint. The
// curves lack what a worker has not stored before it died.
func readScores(ctx context.Context, store checkpoints.Store, dir string) (_ map[ringleader.Step]float64, record checkpoints.Record, _ error) {
	m, _, err := checkpoints.ReadManifest(ctx, store, dir)
	if err != nil {
		return nil, record, WithStoreCode(err)
	}
	text, errJob := checkpoints.ReadJob(ctx, store, dir, m)
	record, errRecord := checkpoints.ReadRecord(ctx, store, dir, m)
	all, errCurves := curves.Read(ctx, store)
	if err := cmp.Or(errJob, errRecord, errCurves); err != nil {
		return nil, record, WithStoreCode(err)
	}
	spec, err := job.FromCanonical(text)
	metric := spec.Metric()
	if err != nil || metric == (job.Best{}) {
		return nil, record, exitcode.With(exitcode.Input, cmp.Or(err, job.ErrNoMetric))
	}
	scores := map[ringleader.Step]float64{}
	for _, s := range all {
		for i, step := range s.Steps {
			if s.Name == curves.NameEvaluated(metric.Min+metric.Max) {
				scores[step] = map[bool]float64{true: -1, false: 1}[metric.Min != ""] * s.Values[i]
			}
		}
	}
	if record.Step > 0 {
		scores[record.Step] = float64(float32(record.Score)) // as the curves have it
	}
	return scores, record, nil
}
