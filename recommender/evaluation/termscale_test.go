package evaluation

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

const series, volumes = 40, 12

// heldoutReaders leaves the training users only the offers, so their counts cannot replace towers.
const heldoutReaders = 450

// newBookshop returns a log in which each user buys from one series, and from ten offers that
// change every week. Only the first readers of the 800 users buy books.
func newBookshop(t *testing.T, readers int) Options {
	slowtest.Mark(t)
	random := rand.New(rand.NewPCG(1, 2))
	users := make([][]action, 800)
	for u := range users {
		taste := 0
		if u < readers {
			taste = 1 + u%(series-1)
		}
		for _, volume := range random.Perm(volumes) {
			day, item := 72*random.Float64(), taste*volumes+volume
			if taste == 0 || random.Float64() < .2 {
				item = series*volumes + int(day/7)*10 + random.IntN(10)
			}
			users[u] = append(users[u], action{item: int32(item), day: day - 58})
		}
		slices.SortFunc(users[u], func(a, b action) int { return cmp.Compare(a.day, b.day) })
	}
	return Options{
		Data:       newToyDataset(t, series*volumes+110, .6, users...),
		OpenTowers: func(context.Context) (model.Towers, error) { return seriesTowers{}, nil },
	}
}

// seriesTowers recommend the series of a user's books.
type seriesTowers struct{ zeroTowers }

func (seriesTowers) Dim() int { return series }

func (seriesTowers) Users(b *dataset.Batch, out []float32) error {
	clear(out)
	for u := range len(b.Offset) - 1 {
		for _, item := range b.Item[b.Offset[u]:b.Offset[u+1]] {
			if item < series*volumes {
				out[u*series+int(item)/volumes] = 1
			}
		}
	}
	return nil
}

func (seriesTowers) Items(_ context.Context, out []float32) error {
	clear(out)
	for item := range series * volumes {
		out[item*series+item/volumes] = 1
	}
	return nil
}

func TestWeeklyOffersLeaveTheTowersTheirWeight(t *testing.T) {
	r, err := Run(t.Context(), newBookshop(t, heldoutReaders))
	check(t, err)
	if towers := r.Baselines[towersName].RecallAt10; r.Terms.TrendHours == 0 || towers < .5 || r.RecallAt10 < towers {
		t.Errorf("recall %.3f with %+v; want a short trend, and at least the towers' %.3f", r.RecallAt10, r.Terms, towers)
	}
}

// Users' code leaves an item out by subtracting 1000.
func TestShortTrendKeepsTheScoreSmall(t *testing.T) {
	o := newBookshop(t, heldoutReaders)
	o.OpenTowers = OpenZeroTowers
	chosen, err := ChooseTerms(t.Context(), o)
	check(t, err)
	for _, terms := range []*scoring.Terms{chosen, chosen.NewOnly} {
		if terms.TrendHours == 0 || terms.Trend > 16 || terms.Next > 40 || terms.Related > 8 {
			t.Errorf("%+v: want a short trend, and weights of at most 40, 8 and 16", terms)
		}
	}
}
