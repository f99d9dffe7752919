package evaluation

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// termScales are the factors by which terms that were chosen alone may join the towers. The first
// one lifts the smallest weight of each grid to its limit.
var termScales = []float64{1024, 256, 64, 16, 4, 2, 1, .5, .25, .0625}

// scaleTerms chooses the terms without the towers, and measures how much they should weigh beside
// them. The last alternative is joint, which was chosen with the towers. These have learned from
// the training users what became popular in the validation window. The trend gets the same
// hindsight here, so the towers earn their weight only by what they know about held-out users.
func (e *embedder) scaleTerms(ctx context.Context, v *validation, c *scoring.Catalogue, joint *scoring.Terms) (*scoring.Terms, error) {
	zero, err := openEmbedder(ctx, &Options{Data: v.data, OpenTowers: OpenZeroTowers}, 0)
	if err != nil {
		return nil, err
	}
	alone, err := zero.chooseFromGrid(ctx, v, c)
	if err := errors.Join(err, zero.Close()); err != nil {
		return nil, err
	}
	hindsight := *c
	hindsight.Trends = collectTraining(v.data, v.meta.CutMS).countSince(float64(v.meta.CutMS-v.endMS) / dayMS)
	for item, count := range hindsight.Trends {
		hindsight.Trends[item] = math.Log1p(count)
	}
	settings := slices.Concat(append(listScaled(alone), *joint), append(listScaled(alone.NewOnly), *joint.NewOnly))
	towers, err := e.searchFor(ctx, v.population, &hindsight, nil, recallAt)
	if err != nil {
		return nil, err
	}
	all, newOnly, err := v.measureTerms(ctx, towers, &hindsight, settings)
	if err != nil {
		return nil, err
	}
	n := len(settings) / 2
	chosen := settings[v.findFirstNearBest(all[:n])]
	chosen.NewOnly = &settings[n+v.findFirstNearBest(newOnly[n:])]
	return &chosen, nil
}

func listScaled(t *scoring.Terms) (all []scoring.Terms) {
	for _, scale := range termScales {
		all = append(all, scoring.Terms{
			Next: min(scale*t.Next, scoring.MaxNext), Related: min(scale*t.Related, scoring.MaxRelated),
			Trend: min(scale*t.Trend, scoring.MaxTrend), LeaveOut: t.LeaveOut,
		})
	}
	return all
}

// findFirstNearBest returns the index of the first recall that is not clearly below the highest.
func (v *validation) findFirstNearBest(recalls []float64) int {
	best := min(1, slices.Max(recalls))
	margin := clearErrors * math.Sqrt(best*(1-best)/float64(len(v.members)))
	return slices.IndexFunc(recalls, func(recall float64) bool { return recall >= best-margin })
}
