package evaluation

import (
	"context"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/scoring"
)

// termScales are the factors by which terms that were chosen alone may join the towers. The first
// one lifts the smallest weight of each grid to its limit.
var termScales = []float64{1024, 256, 64, 16, 4, 2, 1, .5, .25, .0625}

// scaleTerms measures how much the terms, which were chosen without the towers, should weigh beside
// them. The towers have learned from the training users what became popular in the validation
// window. The trend gets the same hindsight here, so the towers earn their weight only by what they
// know about the held-out users.
func (e *embedder) scaleTerms(ctx context.Context, v *validation, c *scoring.Catalogue, alone *scoring.Terms) (*scoring.Terms, error) {
	hindsight := *c
	hindsight.Trends = collectTraining(v.data, v.meta.CutMS).countSince(float64(v.meta.CutMS-v.endMS) / dayMS)
	for item, count := range hindsight.Trends {
		hindsight.Trends[item] = math.Log1p(count)
	}
	var settings []scoring.Terms
	for _, t := range []*scoring.Terms{alone, alone.NewOnly} {
		for _, scale := range termScales {
			settings = append(settings, scoring.Terms{
				Next: min(scale*t.Next, scoring.MaxNext), Related: min(scale*t.Related, scoring.MaxRelated),
				Trend: min(scale*t.Trend, scoring.MaxTrend), LeaveOut: t.LeaveOut,
			})
		}
	}
	towers, err := e.searchFor(ctx, v.population, &hindsight, nil, recallAt)
	if err != nil {
		return nil, err
	}
	all, newOnly, err := v.measureTerms(ctx, towers, &hindsight, settings)
	if err != nil {
		return nil, err
	}
	n := len(termScales)
	chosen := settings[v.findFirstNearBest(all[:n])]
	chosen.NewOnly = &settings[n+v.findFirstNearBest(newOnly[n:])]
	return &chosen, nil
}

// findFirstNearBest returns the index of the first recall that is not clearly below the highest.
func (v *validation) findFirstNearBest(recalls []float64) int {
	best := min(1, slices.Max(recalls))
	margin := clearErrors * math.Sqrt(best*(1-best)/float64(len(v.members)))
	return slices.IndexFunc(recalls, func(recall float64) bool { return recall >= best-margin })
}
