package evaluation

import (
	"math/rand/v2"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
)

// newHitsDataset returns a log of random items, in which only the ten last items are popular, and
// only since a week before the earliest day on which terms are chosen.
func newHitsDataset(t *testing.T, users, items int) *dataset.Dataset {
	t.Helper()
	draw, log := rand.New(rand.NewPCG(1, 2)), make([][]action, users)
	for u := range log {
		for day := -56.0; day < 14; day += 6 * draw.Float64() {
			item := draw.IntN(items)
			if day > -21 && draw.IntN(15) == 0 {
				item = items - 1 - draw.IntN(10)
			}
			log[u] = append(log[u], action{item: int32(item), day: day})
		}
	}
	return newToyDataset(t, items, .4, log...)
}

// The terms include the trend, so they must do about as well as the list of the last week, on
// whichever days their weights are chosen.
func TestTermsAloneFindPopularItems(t *testing.T) {
	d := newHitsDataset(t, 400, 600)
	baselines, err := Baselines(t.Context(), Options{Data: d})
	check(t, err)
	want := baselines["popular_7d"]
	for _, trainedUntilMS := range []int64{toyCut, toyCut - 7*dayMS, 0} {
		o := Options{Data: d, TrainedUntilMS: trainedUntilMS}
		p, err := preparePopulation(&o)
		check(t, err)
		r, err := rankWithTermsAlone(t.Context(), o, p)
		check(t, err)
		got := p.summarizeRanking(r)
		if got.RecallAt10 < .8*want.RecallAt10 || got.NewOnly.RecallAt10 < .8*want.NewOnly.RecallAt10 {
			t.Errorf("trained until %d: recall %.4f and %.4f on new items; popular_7d has %.4f and %.4f",
				trainedUntilMS, got.RecallAt10, got.NewOnly.RecallAt10, want.RecallAt10, want.NewOnly.RecallAt10)
		}
	}
}
