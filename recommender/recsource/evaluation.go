package recsource

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/ranking"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// Evaluate implements training.Source. It scores parameters on a sample of the users.
func (d *DataSet) Evaluate(ctx context.Context, params []checkpoints.Tensor) (training.Evaluation, error) {
	if d.what.Task == recspec.TaskRank {
		return d.measureAUC(ctx, params)
	}
	return d.measureRecall(ctx, evaluation.Options{Params: params, Device: d.device})
}

// MeasureTowers is Evaluate for towers that a program computes.
func (d *DataSet) MeasureTowers(ctx context.Context, open func(context.Context) (model.Towers, error)) (training.Evaluation, error) {
	return d.measureRecall(ctx, evaluation.Options{OpenTowers: open})
}

// measureRecall returns Recall@10 of the model that o names. Baselines do not change during
// training and are left out. One thread computes, because the others train.
func (d *DataSet) measureRecall(ctx context.Context, o evaluation.Options) (e training.Evaluation, err error) {
	if o.Data, err = d.data.OpenSample(ctx); err != nil {
		return e, err
	}
	defer func() { err = errors.Join(err, o.Data.Close()) }()
	o.Job, o.Threads, o.SkipBaselines, o.TowersOnly = d.what, 1, true, true
	o.IgnoreRetired = true
	o.CoverageUsers = 1 // coverage is not reported, so only the evaluated users are ranked
	if m := o.Data.Meta(); m.HasLeaveOneOut() {
		// Curves choose settings and checkpoints, so they must not see the test.
		o.Protocol = evaluation.SecondLastItem
	}
	r, err := evaluation.Run(ctx, o)
	if err != nil {
		return e, err
	}
	text := fmt.Sprintf("Recall@10 %.4f (%.4f-%.4f), new only %.4f (%.4f-%.4f)",
		r.RecallAt10, r.Interval[0], r.Interval[1], r.NewOnly.RecallAt10, r.NewOnly.Interval[0], r.NewOnly.Interval[1])
	return training.Evaluation{Text: text, Score: r.RecallAt10, Metric: training.Metric{Name: curves.Recall}, Figures: map[string]float64{
		curves.Recall:                      r.RecallAt10,
		curves.Recall + curves.Low:         r.Interval[0],
		curves.Recall + curves.High:        r.Interval[1],
		curves.RecallNewOnly:               r.NewOnly.RecallAt10,
		curves.RecallNewOnly + curves.Low:  r.NewOnly.Interval[0],
		curves.RecallNewOnly + curves.High: r.NewOnly.Interval[1],
	}}, nil
}

// sampledUsers is about the number of users on whom a ranker is evaluated while it trains.
const sampledUsers = 50_000

// measureAUC returns the AUC of each label of a ranker. Their mean is the score.
func (d *DataSet) measureAUC(ctx context.Context, params []checkpoints.Tensor) (e training.Evaluation, err error) {
	sample, err := d.data.ReopenForRanker(ctx)
	if err != nil {
		return e, err
	}
	defer func() { err = errors.Join(err, sample.Close()) }()
	log, err := impressions.Open(ctx, sample)
	if err != nil {
		return e, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	shown, err := ranking.Load(ctx, log, ranking.Selection{MostUsers: sampledUsers})
	if errors.Is(err, ranking.ErrNoRequests) {
		return training.Evaluation{Text: "skipped: the data set keeps no requests for an evaluation", Score: math.NaN()}, nil
	} else if err != nil {
		return e, err
	}
	scores, err := shown.ScoreForAUC(ctx, d.ranker, params, d.device)
	if err != nil {
		return e, err
	}
	var texts []string
	var areas []float64
	e.Metric, e.Figures = training.Metric{Name: "mean_auc"}, map[string]float64{}
	for l, label := range shown.Meta.Labels {
		if !shown.Knows(l) {
			continue
		}
		area := shown.AUC(scores, l)
		texts = append(texts, fmt.Sprintf("%s %.4f", label, area))
		areas = append(areas, area)
		e.Figures[curves.AUC+label] = area
	}
	for _, area := range areas {
		e.Score += area / float64(len(areas))
	}
	e.Text = "AUC of " + strings.Join(texts, ", ")
	return e, nil
}
