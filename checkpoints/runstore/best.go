package runstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/retention"
	"github.com/ringleader-dev/ringleader/job"
)

// Ranked is a checkpoint, with the value of the job's metric.
type Ranked struct {
	checkpoints.Found
	Value  float64
	Metric string // its name
}

// ErrNoScores says that a run has no evaluation that counts, with or without a checkpoint.
var ErrNoScores = errors.New("the curves have the metric of none; want the directory of a step")

// ListBest returns the run's checkpoints that have a score, the best first. The notes say what may
// be better. The job must name its metric.
func (n *Named) ListBest(ctx context.Context) (ranked []Ranked, notes []string, _ error) {
	refuse := func(err error) error { return WithStoreCode(fmt.Errorf("find the best checkpoint: %w", err)) }
	own := *n
	if n.Run != nil { // the name may be that of a single checkpoint
		own.listCheckpoints(false)
	}
	found := slices.DeleteFunc(slices.Clone(own.Checkpoints), func(f checkpoints.Found) bool { return !f.Committed })
	if n.Doubt != nil || len(found) == 0 {
		return nil, nil, refuse(cmp.Or(n.Doubt, errors.New("the run has none")))
	}
	scores, unread := ReadScores(ctx, n.Store, n.Number, found[0].Dir)
	if scores.Scores == nil {
		return nil, nil, refuse(unread)
	} else if scores.Job.GuessesBest() {
		return nil, nil, refuse(job.ErrNoMetric)
	}
	var steps, unknown []ringleader.Step
	for _, f := range found {
		steps = append(steps, f.Step)
		if _, isKnown := scores.Scores[f.Step]; !isKnown && f.Step >= scores.Settled {
			unknown = append(unknown, f.Step)
		}
	}
	// A file of curves that cannot be read does not show its run. It matters only if a score is
	// missing that it could hold.
	if unread != nil && len(unknown) > 0 {
		if slices.Contains(unknown, found[0].Step) || slices.ContainsFunc(unknown, scores.mayBeScheduled) {
			return nil, nil, refuse(unread)
		}
		notes = append(notes, strings.ReplaceAll(unread.Error(), "\n", "; "))
	}
	scored := AttachScores(&scores.Ranking, steps)
	for _, i := range (retention.Policy{}).Rank(scored) {
		ranked = append(ranked, Ranked{Found: found[i], Value: scores.Metric.Orient(*scored[i].Score), Metric: scores.Metric.Name})
	}
	if len(scores.Scores) == 0 {
		return nil, nil, refuse(ErrNoScores)
	} else if len(ranked) == 0 {
		return nil, nil, refuse(errors.New("none of the evaluated steps has one; want the directory of a step"))
	}
	first := ranked[0]
	if len(unknown) > 0 {
		slices.Sort(unknown)
		notes = append(notes, fmt.Sprintf("the steps %v have no score; %s is the best of the others", unknown, first.Dir))
	}
	if scores.Scores[scores.ListSteps()[0]] > scores.Scores[first.Step] {
		notes = append(notes, "the best evaluation has no checkpoint; "+first.Dir+" is the best one that is left")
	}
	for _, c := range n.catalog.Checkpoints {
		if score, isKnown := scores.Scores[c.Step]; c.Problem != nil && isKnown && score >= scores.Scores[first.Step] && c.Step != first.Step {
			notes = append(notes, fmt.Sprintf("%s may be better, but its run is unknown: %v", c.Dir, c.Problem))
		}
	}
	return ranked, notes, nil
}

// FindBestOfOthers returns, by directory, the store's other runs whose best checkpoint it is.
func (n *Named) FindBestOfOthers(ctx context.Context) map[string][]int {
	bestOf := map[string][]int{}
	index := curves.Index{Store: n.Store}
	for _, run := range slices.Backward(n.catalog.Runs) {
		if run == n.Run {
			continue
		}
		other := Named{Store: index.Of(run.Number()), catalog: n.catalog}
		other.setRun(run)
		if ranked, _, err := other.ListBest(ctx); err == nil { // many jobs have no metric
			bestOf[ranked[0].Dir] = append(bestOf[ranked[0].Dir], run.Number())
		}
	}
	return bestOf
}
