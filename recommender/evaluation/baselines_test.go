package evaluation

import (
	"encoding/json"
	"maps"
	"math"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

func newScorers(t *testing.T, d *dataset.Dataset, p *population) map[string]scorer {
	t.Helper()
	related, err := scoring.FitRelated(d, p.meta.CutMS)
	check(t, err)
	bs, err := newBaselines(t.Context(), &Options{Data: d, Protocol: Window, MinHistory: 3, Threads: 1}, p, related)
	check(t, err)
	if got := slices.Sorted(maps.Keys(bs)); !slices.Equal(got, slices.Sorted(slices.Values(baselineNames))) {
		t.Errorf("baselines %v, the table has %v", got, baselineNames)
	}
	all := map[string]scorer{}
	for name, b := range bs {
		all[name] = b.scoreAll
	}
	return all
}

// score returns the scores of some members that follow one another.
func score(t *testing.T, s scorer, items int, members ...int) [][]float64 {
	t.Helper()
	dst := make([][]float64, len(members))
	for j := range dst {
		dst[j] = slices.Repeat([]float64{math.NaN()}, items) // old content of the buffer
	}
	s(members[0], dst)
	return dst
}

func wantNear(t *testing.T, name string, got, want []float64, tolerance float64) {
	t.Helper()
	for i := range want {
		if !(math.Abs(got[i]-want[i]) <= tolerance) {
			t.Errorf("%s: scores %v, want %v", name, got, want)
			return
		}
	}
}

func TestBaselinesByHand(t *testing.T) {
	d := newToyDataset(t, 5, 0,
		// the view and the actions after the cut do not count
		[]action{{0, -40, 0}, {0, -30, 0}, {1, -20, 0}, {4, -3, 1}, {4, 1, 0}},
		[]action{{0, -27, 0}, {1, -6, 0}, {1, -5, 0}},
		[]action{{2, -2, 0}, {3, 0, 0}, {0, 3, 0}},
	)
	p := newPopulation(d, 3, Window)
	s := newScorers(t, d, p)
	wantNear(t, "popular", score(t, s["popular"], 5, 0)[0], []float64{3, 3, 1, 1, 0}, 0)
	wantNear(t, "popular_28d", score(t, s["popular_28d"], 5, 0)[0], []float64{1, 3, 1, 1, 0}, 0)
	wantNear(t, "popular_7d", score(t, s["popular_7d"], 5, 0)[0], []float64{0, 2, 1, 1, 0}, tieScale)
	two := score(t, s["own_repeats"], 5, 0, 1)
	wantNear(t, "own_repeats", two[0], []float64{2, 1, 0, 0, 0}, tieScale)
	wantNear(t, "own_repeats", two[1], []float64{1, 2, 0, 0, 0}, tieScale)
	wantNear(t, "own_decayed_45d", score(t, s["own_decayed_45d"], 5, 1)[0], []float64{math.Pow(.5, 27./45), math.Pow(.5, 6./45) + math.Pow(.5, 5./45), 0, 0, 0}, tieScale)
	// Items 0 and 1 have the same two users: cosine 1. Member 1 has both.
	wantNear(t, "item_knn", score(t, s["item_knn"], 5, 1)[0], []float64{1, 1, 0, 0, 0}, tieScale)
	// Popularity decides between equal scores.
	if own := score(t, s["own_repeats"], 5, 0)[0]; !(own[2] > own[4] && own[2] == own[3]) {
		t.Errorf("ties are not broken by the last 28 days: %v", own)
	}
}

// The reference is a dense matrix of co-occurrences, and counts over all actions.
func TestBaselinesAgainstReference(t *testing.T) {
	d := newSyntheticDataset(t, synth.Options{Users: 150, Items: 60, Actions: 90, Ties: .5})
	p, meta := newPopulation(d, 5, Window), d.Meta()
	n := meta.Items
	together, count := make([][]float64, n), map[float64][]float64{}
	for i := range together {
		together[i] = make([]float64, n)
	}
	spans := []float64{7, 28, 1e6}
	for _, days := range spans {
		count[days] = make([]float64, n)
	}
	for u := range d.Users() {
		if d.Heldout(u) {
			continue
		}
		has := map[int32]bool{}
		q := d.User(u)
		for i, item := range q.Item {
			if q.TimeMS[i] > meta.CutMS || !meta.Positive[q.Action[i]] {
				continue
			}
			has[item] = true
			for _, days := range spans {
				if float64(meta.CutMS-q.TimeMS[i])/dayMS < days {
					count[days][item]++
				}
			}
		}
		for i := range has {
			for j := range has {
				together[i][j]++
			}
		}
	}
	s := newScorers(t, d, p)
	wantNear(t, "popular", score(t, s["popular"], n, 0)[0], count[1e6], 0)
	wantNear(t, "popular_28d", score(t, s["popular_28d"], n, 0)[0], count[28], 0)
	wantNear(t, "popular_7d", score(t, s["popular_7d"], n, 0)[0], count[7], tieScale)
	ease := referenceEase(together)
	for k, m := range p.members {
		knn, own, linear, decayed := make([]float64, n), make([]float64, n), make([]float64, n), make([]float64, n)
		q := d.User(int(m.user))
		for i, item := range q.Item {
			if q.TimeMS[i] <= meta.CutMS && meta.Positive[q.Action[i]] {
				own[item]++
				decayed[item] = math.Pow(.5, float64(meta.CutMS-q.TimeMS[i])/dayMS/scoring.HalfLifeDays)
			}
		}
		for h := range n {
			for j := range n {
				if own[h] > 0 && h != j && together[h][j] > 0 {
					knn[j] += together[h][j] / math.Sqrt(together[h][h]*together[j][j])
				}
				linear[j] += decayed[h] * ease[h][j]
			}
		}
		wantNear(t, "own_repeats", score(t, s["own_repeats"], n, k)[0], own, tieScale)
		wantNear(t, "item_knn", score(t, s["item_knn"], n, k)[0], knn, tieScale+1e-9)
		wantNear(t, "ease_decayed_90d", score(t, s["ease_decayed_90d"], n, k)[0], linear, tieScale+1e-9)
	}
}

// referenceEase computes EASE item by item, as a ridge regression on all other items,
// iteratively. This is the definition of EASE; the product uses its closed form.
func referenceEase(together [][]float64) [][]float64 {
	n, penalty := len(together), 400.
	weights := make([][]float64, n)
	for h := range weights {
		weights[h] = make([]float64, n)
	}
	for j := range n {
		// Gauss-Seidel on (x'x + penalty) w = x'x_j, without row j
		for range 200 {
			for h := range n {
				if h == j {
					continue
				}
				rest := together[h][j]
				for i := range n {
					if i != j && i != h {
						rest -= together[h][i] * weights[i][j]
					}
				}
				weights[h][j] = rest / (together[h][h] + penalty)
			}
		}
	}
	return weights
}

// Baselines must not use actions after the cut, nor actions of other held-out users.
func TestBaselinesOnSyntheticData(t *testing.T) {
	d := newSyntheticDataset(t, synth.Options{Users: 250, Items: 200})
	all, err := Baselines(t.Context(), Options{Data: d})
	if err != nil {
		t.Fatal(err)
	}
	if len(all) != len(baselineNames) {
		t.Errorf("%d baselines", len(all))
	}
	// Synthetic users have tastes, so a baseline that reads the user's own actions is better than
	// popularity.
	if all["item_knn"].RecallAt10 <= all["popular"].RecallAt10 || all["item_knn"].Coverage <= all["popular"].Coverage {
		t.Errorf("item_knn %+v, popular %+v", all["item_knn"], all["popular"])
	}
	if own := all["own_repeats"]; own.RecallAt10 <= own.NewOnly.RecallAt10 {
		t.Errorf("own repeats find new items: %+v", own)
	}
	again, err := Baselines(t.Context(), Options{Data: d, Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	a, errA := json.Marshal(all)
	b, errB := json.Marshal(again)
	if errA != nil || errB != nil || string(a) != string(b) {
		t.Errorf("two evaluations differ (%v, %v):\n%s\n%s", errA, errB, a, b)
	}
}

func TestNoUserToEvaluate(t *testing.T) {
	d := newSyntheticDataset(t, synth.Options{Holdout: -1})
	if _, err := Baselines(t.Context(), Options{Data: d}); err == nil {
		t.Error("no error, although no user is held out")
	}
	if _, err := Run(t.Context(), Options{}); err == nil {
		t.Error("no error without data")
	}
}
