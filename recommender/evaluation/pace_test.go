package evaluation

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// newNewsDataset returns a log in which ten items replace ten others after each period. The cut
// lies in the middle of the last period.
func newNewsDataset(t *testing.T, periodDays float64) *dataset.Dataset {
	random := rand.New(rand.NewPCG(1, 2))
	users := make([][]action, 400)
	for u := range users {
		for range 14 {
			at := 4 * random.Float64()
			users[u] = append(users[u], action{item: 10*int32(at) + random.Int32N(10), day: (at - 3.5) * periodDays})
		}
		slices.SortFunc(users[u], func(a, b action) int { return cmp.Compare(a.day, b.day) })
	}
	return newToyDataset(t, 40, .3, users...)
}

func TestTrendsFollowThePace(t *testing.T) {
	for _, c := range []struct {
		periodDays float64
		hours      int
		baseline   string
	}{{1. / 12, 1, "popular_1h"}, {.5, 6, "popular_6h"}, {2, 24, "popular_24h"}, {14, 0, "popular_7d"}} {
		d := newNewsDataset(t, c.periodDays)
		o := newUntrainedOptions(t, d)
		o.TrainedUntilMS = toyCut
		r, err := Run(t.Context(), o)
		check(t, err)
		if counted := r.Baselines[c.baseline].RecallAt10; r.Terms.TrendHours != c.hours || math.Min(r.RecallAt10, counted) < .99 {
			t.Errorf("%+v: trends of %d hours, recall %.3f, of the baseline %.3f", c, r.Terms.TrendHours, r.RecallAt10, counted)
		}
	}
}

// staleTowers recommend the items 10 to 19 to everybody.
type staleTowers struct{ zeroTowers }

func (staleTowers) Users(_ *dataset.Batch, out []float32) error {
	copy(out, slices.Repeat([]float32{1}, len(out)))
	return nil
}

func (staleTowers) Items(_ context.Context, out []float32) error {
	clear(out)
	copy(out[10:], slices.Repeat([]float32{1}, 10))
	return nil
}

// The towers have learned the news of the window before the cut, so no trend improves them there.
// At the cut, other items have just taken over: they have a ninth more readers.
func TestShortTrendOutweighsTowersOnSeenDays(t *testing.T) {
	users := make([][]action, 400)
	for u := range users {
		for _, visit := range []struct {
			day            float64
			first, actions int32
		}{{-18, 0, 6}, {-14.01, 10, 1}, {-13.9, 10, 4}, {-.02, 10, int32(min(1, u/10%10))}, {-.01, 20, 1}, {.1, 20, 4}} {
			for range visit.actions { // nobody reads an item twice
				users[u] = append(users[u], action{item: visit.first + int32(u+len(users[u]))%10, day: visit.day})
			}
		}
	}
	r, err := Run(t.Context(), Options{
		Data:       newToyDataset(t, 40, .3, users...),
		OpenTowers: func(context.Context) (model.Towers, error) { return staleTowers{}, nil },
	})
	check(t, err)
	if towers := r.Baselines[towersName].RecallAt10; towers != 0 || r.RecallAt10 < .99 {
		t.Errorf("recall %.3f with %+v, want 1; of the towers %.3f, want 0", r.RecallAt10, r.Terms, towers)
	}
}

// Weights that were chosen for the week keep it, while the days are scored with their own window.
func TestGivenTermsKeepTheirWindow(t *testing.T) {
	d := newNewsDataset(t, .5)
	o := Options{Data: d, OpenTowers: OpenZeroTowers}
	days, err := OpenDays(o, d, toyCut, toyCut+dayMS)
	check(t, err)
	want, err := days.ScoreTerms(t.Context(), o)
	check(t, err)
	for hours, recall := range map[int]float64{0: 0, 6: 1} {
		o.Terms = &scoring.Terms{Trend: 1, TrendHours: hours}
		whole, _, scores, err := days.Measure(t.Context(), o)
		check(t, err)
		if got := slices.Compact(whole.All); !slices.Equal(got, []float64{recall}) || !reflect.DeepEqual(scores, want) {
			t.Errorf("%d hours: recalls %v, want %g; the scores are for %d hours", hours, got, recall, scores.TrendHours)
		}
	}
}

func TestBestTermsAddOnlyLikeScores(t *testing.T) {
	day := func(hours, best int, recall float64) TermScores {
		s := TermScores{Users: 30, TrendHours: hours, All: make([]float64, len(allSettings)), NewOnly: make([]float64, len(newSettings))}
		s.All[best], s.NewOnly[0] = recall, 9
		return s
	}
	stored := day(0, 3, 2) // by version 0.7
	stored.All, stored.NewOnly = stored.All[:80], stored.NewOnly[:240]
	for _, c := range []struct {
		days        []TermScores
		hours, best int
	}{
		{[]TermScores{stored}, 0, 3},
		{[]TermScores{stored, day(0, 81, 9), day(0, 81, 9), day(6, 5, 9)}, 0, 3},
		{[]TermScores{stored, day(6, 81, 1)}, 6, 81},
		{[]TermScores{stored, stored, stored, day(6, 81, 1)}, 6, 81},
		{[]TermScores{day(6, 5, 1), day(6, 5, 1), day(0, 7, 9)}, 6, 5},
	} {
		want, forNew := allSettings[c.best], newSettings[0]
		want.TrendHours, forNew.TrendHours, want.NewOnly = c.hours, c.hours, &forNew
		if got := BestTerms(c.days); !reflect.DeepEqual(got, &want) {
			t.Errorf("%+v, want %+v", got, want)
		}
	}
}

// With 400 hits, a lead of up to 20 is noise. Only a short trend then gets a strong weight.
func TestShortTrendIsStrongUnlessClearlyWorse(t *testing.T) {
	for _, c := range []struct {
		hours      int
		strongHits float64
		isStrong   bool
	}{{6, 381, true}, {6, 379, false}, {0, 399, false}} {
		s := TermScores{Users: 1000, TrendHours: c.hours, All: make([]float64, len(allSettings)), NewOnly: make([]float64, len(newSettings))}
		s.All[3], s.All[len(s.All)-1] = 400, c.strongHits
		s.NewOnly[3], s.NewOnly[len(s.NewOnly)-1] = 400, c.strongHits
		got := BestTerms([]TermScores{s})
		if (got.Trend == 16) != c.isStrong || (got.NewOnly.Trend == 16) != c.isStrong {
			t.Errorf("%+v: weights %g and %g", c, got.Trend, got.NewOnly.Trend)
		}
	}
}
