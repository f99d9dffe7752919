package recommend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/ranking"
	"github.com/ringleader-dev/ringleader/recommender/ranker"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// EvaluateRanker evaluates the checkpoint of a ranker. Of the options, it reads Data, Device, K,
// Against and Waivers. It leaves out the impressions on which the ranker has trained.
func EvaluateRanker(ctx context.Context, opener open.Opener, c *open.Checkpoint, o EvaluateOptions, warn io.Writer) (_ *ranking.Report, err error) {
	data, closeData, err := opener.OpenData(ctx, o.Data)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, closeData()) }()
	e := &rankerEvaluation{meta: data.Meta()}
	if e.model, err = fitToData(ctx, opener, c, data, warn); err != nil {
		return nil, err
	}
	var trained []*fitted // whose days are left out
	if o.Against != nil {
		if e.old, err = fitToData(ctx, opener, o.Against, data, warn); err != nil {
			return nil, fmt.Errorf("--against: %w", err)
		}
		trained = []*fitted{e.model, e.old}
	} else if !e.model.otherImport && !o.Waivers.Has(string(objection.TrainedDays)) {
		trained = []*fitted{e.model}
	}
	var unseen ranking.Selection
	for _, f := range trained {
		e.fromMS = max(e.fromMS, f.findRankerCut())
	}
	for l := 0; e.meta.Ranking != nil && l < len(e.meta.Ranking.Labels); l++ {
		unseen.LabelFromMS = append(unseen.LabelFromMS, 0)
		for _, f := range trained {
			unseen.LabelFromMS[l] = max(unseen.LabelFromMS[l], f.ranker.FindLabelCut(l))
		}
	}
	log, err := impressions.Open(ctx, data)
	if err == nil {
		defer func() { err = errors.Join(err, log.Close()) }()
		e.shown, err = ranking.Load(ctx, log, unseen)
	}
	if errors.Is(err, ranking.ErrOpenWindows) && o.Against != nil {
		return nil, cmp.Or(o.Waivers.Check(ranking.FindNoUsers(e.meta.Ranking.Labels)...), exitcode.With(exitcode.Input, err))
	}
	if errors.Is(err, ranking.ErrNoRequests) && e.fromMS > e.meta.Ranking.CutMS {
		if o.Against == nil {
			return nil, o.Waivers.Check(objection.TrainedDays.Object(
				fmt.Sprintf("the ranker has trained on the impressions before %s, and the data set evaluates no later one", dataset.FormatTime(e.fromMS)),
				"use a data set with newer impressions after its --rank-cut, or train the ranker on this one"))
		}
		err = fmt.Errorf("one of the rankers has trained on the impressions before %s, and the data set evaluates no later one; "+
			"want a data set with newer impressions after its --rank-cut", dataset.FormatTime(e.fromMS))
	}
	if err != nil {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("--data %s: %w", o.Data, err))
	}
	e.shown.K = o.K
	if e.dev, err = openDevice(o.Device, warn); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, e.dev.Close()) }()
	report, err := e.compare(ctx)
	if err != nil {
		return nil, fmt.Errorf("evaluate: %w", err)
	}
	return report, nil
}

// findRankerCut returns the time from which a ranker has seen no impression, or 0 if that is
// unknown.
func (f *fitted) findRankerCut() int64 {
	if f.ranker == nil {
		return 0
	}
	return f.ranker.CutMS
}

// rankerEvaluation is one call of EvaluateRanker.
type rankerEvaluation struct {
	meta       dataset.Meta
	model, old *fitted // old may be nil
	shown      *ranking.Impressions
	fromMS     int64  // no ranker has seen a later impression
	isLearned  []bool // by label: a ranker that was scored has trained on it
	dev        device.Device
}

func (e *rankerEvaluation) compare(ctx context.Context) (*ranking.Report, error) {
	e.isLearned = make([]bool, len(e.meta.Ranking.Labels))
	popular, err := e.shown.Popularity(ctx)
	if err != nil {
		return nil, err
	}
	scores, err := e.score(ctx, e.model, ranking.Hourly, ranking.Nightly)
	if err != nil {
		return nil, err
	}
	rankers := []ranking.Ranker{{Name: "popularity", Seeds: []*ranking.Scores{popular}, Plain: true}, {Name: ranking.ModelName, Seeds: scores[:1]}}
	if len(scores) > 1 {
		rankers = append(rankers, ranking.Ranker{Name: ranking.NightlyName, Seeds: scores[1:]})
	}
	if e.old != nil {
		old, err := e.score(ctx, e.old, ranking.Hourly)
		if err != nil {
			return nil, fmt.Errorf("--against: %w", err)
		}
		rankers[0] = ranking.Ranker{Name: "old", Seeds: old}
	}
	if served := e.shown.ServedOrder(); served != nil {
		rankers = append(rankers, ranking.Ranker{Name: served.Name, Seeds: []*ranking.Scores{served}, Plain: true})
	}
	report := e.shown.Compare(e.meta.Name, rankers...)
	if leak := e.meta.FindLeak(e.model.Job.What.Ranker.User); leak != "" {
		report.Notes = append(report.Notes, leak)
	}
	if e.old != nil {
		report.Against = e.shown.CompareLosses(scores[0], rankers[0].Seeds[0], func(label int) bool { return !e.isLearned[label] })
	} else if e.fromMS > e.meta.Ranking.CutMS {
		report.Notes = append(report.Notes, fmt.Sprintf("the ranker has trained on the impressions before %s, so only the later ones are evaluated", dataset.FormatTime(e.fromMS)))
	} else if e.model.findRankerCut() > e.meta.Ranking.CutMS {
		report.Notes = append(report.Notes, "the ranker was trained on impressions after this data set's --rank-cut, so its figures are too high")
	}
	if in := e.model.ranker; in != nil && in.Encoding != nil {
		if blind := in.Encoding.Features.DescribeBlindness(in.Encoding.Coverage); blind != "" {
			report.Notes = append(report.Notes, blind)
		}
	}
	for _, leak := range e.meta.ListLeaks() {
		report.Notes = append(report.Notes, leak.Reason)
	}
	return report, nil
}

// score returns the scores for each arrival of data. A ranker whose counters stop at midnight gets
// only the first, since they would all be the same.
func (e *rankerEvaluation) score(ctx context.Context, f *fitted, arrivals ...ranking.Arrival) (all []*ranking.Scores, err error) {
	r, err := e.shown.OpenRanker(ctx, ranker.Trained{What: f.Job.What, Inputs: f.ranker})
	if err != nil {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("data set %s: %w", e.meta.Name, err))
	}
	for l := range e.isLearned {
		e.isLearned[l] = e.isLearned[l] || r.Packer.Encoding().HasLearned(e.meta.Ranking, l)
	}
	if !r.Packer.Encoding().IsHourly() {
		arrivals = arrivals[:1]
	}
	for _, arrival := range arrivals {
		scores, err := e.shown.Score(ctx, r, f.params, e.dev, arrival)
		if err != nil {
			return nil, err
		}
		all = append(all, scores)
	}
	return all, nil
}
