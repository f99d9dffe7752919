package evaluation

import (
	"context"
	"errors"
	"slices"

	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// The weights of the terms (package scoring) are chosen from these grids. Their unit is the cosine
// between a user and an item.
var (
	nextGrid    = []float64{0, 5, 10, 20, 40}
	relatedGrid = []float64{0, .5, 1, 2, 4, 8}
	trendGrid   = []float64{0, .02, .05, .1, .2, .4}
)

// ChooseTerms returns the terms of the score for serving, as Run chooses them. It returns nil if
// the data set has too few users for that. It reads Data, Job, Params, Device, OpenTowers, Terms,
// TrainedUntilMS, RewindVectors, MinHistory and Threads from the options.
func ChooseTerms(ctx context.Context, o Options) (t *scoring.Terms, err error) {
	defer wrapError(&err, "choose terms")
	if err := o.open(ctx); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, o.close()) }()
	if t, _, err = chooseUnseen(ctx, &o); t != nil || err != nil {
		return t, err
	}
	e, err := openEmbedder(ctx, &o, 0)
	if err != nil {
		return nil, err
	}
	t, err = e.chooseTerms(ctx, &o)
	return t, errors.Join(err, e.Close())
}

// setTerms chooses the terms of the embedder's scores.
func (e *embedder) setTerms(ctx context.Context, o *Options) (err error) {
	if e.terms, e.chosenOn, err = chooseUnseen(ctx, o); e.terms == nil && err == nil {
		e.chosenOn = onEarlier
		if m := o.Data.Meta(); m.HasLeaveOneOut() && o.Protocol == SecondLastItem {
			e.chosenOn = onSame
		}
		e.terms, err = e.chooseTerms(ctx, o)
	}
	if e.terms != nil && err == nil {
		e.catalogue, err = o.catalogues.fit(o.Data, o.Data.Meta().CutMS)
		e.catalogue = e.catalogue.For(e.terms)
	}
	return err
}

// chooseUnseen returns the stored terms, or chooses them on days after the training: on those up to
// the cut, or else on those of the training users after it. It returns nil if neither have enough
// users.
func chooseUnseen(ctx context.Context, o *Options) (t *scoring.Terms, chosenOn string, err error) {
	m := o.Data.Meta()
	if o.Terms != nil || o.TrainedUntilMS == 0 || o.Protocol != Window {
		return o.Terms, withModel, nil
	}
	m.CutMS = scoring.FindPresent(o.Data, m.CutMS)
	for _, w := range []struct {
		fromMS, untilMS int64
		firstUser       int
		name            string
	}{
		{max(o.TrainedUntilMS, m.CutMS-(m.EvalEndMS()-m.CutMS)), m.CutMS, 0, onEarlier},
		{max(o.TrainedUntilMS, m.CutMS), m.EvalEndMS(), m.HeldoutUsers, onOthers},
	} {
		if w.fromMS >= w.untilMS {
			continue
		}
		days, err := openDays(o, o.Data, w.fromMS, w.untilMS, w.firstUser)
		if err != nil {
			return nil, "", err
		}
		scores, err := days.ScoreTerms(ctx, *o)
		if t := BestTerms([]TermScores{scores}); t != nil || err != nil {
			return t, w.name, err
		}
	}
	return nil, "", nil
}

// chooseTerms chooses the terms on the validation users. The terms for all items have the highest
// recall on all targets, and those for new items the highest on new targets. It returns nil if
// there are too few users.
//
// The towers look a little too good here, because they were trained on the actions of other users
// in the same window. So the weights of the terms tend to be too low, above all the weight of the
// trends. Where popularity changes within a day, the towers have learned the window's popular items
// and the trend would get no weight. scaleTerms then weighs them against the towers.
func (e *embedder) chooseTerms(ctx context.Context, o *Options) (_ *scoring.Terms, err error) {
	v := newValidation(o)
	if v == nil {
		return nil, nil
	}
	catalogue, err := o.catalogues.fit(o.Data, v.endMS)
	if err != nil {
		return nil, err
	}
	hours := v.chooseTrendHours(catalogue)
	catalogue = catalogue.For(&scoring.Terms{TrendHours: hours})
	chosen, err := e.chooseFromGrid(ctx, v, catalogue)
	if err == nil && hours != 0 && o.Protocol == Window && !v.meta.HasLeaveOneOut() {
		chosen, err = e.scaleTerms(ctx, v, catalogue, chosen)
	}
	if err != nil {
		return nil, err
	}
	chosen.TrendHours, chosen.NewOnly.TrendHours = hours, hours
	return chosen, nil
}

func (e *embedder) chooseFromGrid(ctx context.Context, v *validation, c *scoring.Catalogue) (*scoring.Terms, error) {
	towers, err := e.searchFor(ctx, v.population, c, nil, recallAt)
	if err != nil {
		return nil, err
	}
	if err := towers.keepLists(ctx, v.population, v.threads); err != nil {
		return nil, err
	}
	return chooseWeights(func(terms []scoring.Terms) (all, newOnly []float64, err error) {
		return v.measureTerms(ctx, towers, c, terms)
	})
}

// measureTerms returns the recalls of some settings of the terms, on all and on new targets.
func (v *validation) measureTerms(ctx context.Context, towers source, c *scoring.Catalogue, terms []scoring.Terms) (all, newOnly []float64, err error) {
	return v.measureSettings(ctx, towers, len(terms), func(w *workspace, k int) adjustScores {
		prediction := w.predictTerms(c, k)
		return func(i int, scores []float64) { prediction.AddTerms(scores, &terms[i]) }
	})
}

// chooseWeights chooses one weight after the other from its grid. measure returns the recalls of
// some terms, on all targets and on new targets.
func chooseWeights(measure func([]scoring.Terms) (all, newOnly []float64, err error)) (*scoring.Terms, error) {
	terms := listNext()
	all, newOnly, err := measure(terms)
	if err != nil {
		return nil, err
	}
	chosen, forNew := terms[findHighest(all)], terms[findHighest(newOnly)]
	terms = listRelated(forNew)
	if _, newOnly, err = measure(terms); err != nil {
		return nil, err
	}
	forNew = terms[findHighest(newOnly)]
	terms = slices.Concat(listTrends(chosen), listTrends(forNew))
	if all, newOnly, err = measure(terms); err != nil {
		return nil, err
	}
	trends := len(trendGrid)
	chosen, forNew = terms[findHighest(all[:trends])], terms[trends+findHighest(newOnly[trends:])]
	forNew.LeaveOut = true
	chosen.NewOnly = &forNew
	return &chosen, nil
}

// listNext lists terms without trends, the simplest first.
func listNext() (all []scoring.Terms) {
	var t scoring.Terms
	for _, t.LeaveOut = range []bool{false, true} {
		for _, t.Next = range nextGrid {
			all = append(all, t)
		}
	}
	return all
}

// listRelated lists t with all weights of related items, the smallest first.
func listRelated(t scoring.Terms) (all []scoring.Terms) {
	for _, t.Related = range relatedGrid {
		all = append(all, t)
	}
	return all
}

// listTrends lists t with all weights of the trends, the smallest first.
func listTrends(t scoring.Terms) (all []scoring.Terms) {
	for _, t.Trend = range trendGrid {
		all = append(all, t)
	}
	return all
}
