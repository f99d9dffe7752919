package evaluation

import (
	"context"
	"math"
	"slices"

	"gonum.org/v1/gonum/floats"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// baselineNames lists the baselines in the order of the report's table.
var baselineNames = []string{
	"popular", "popular_28d", "popular_7d", "popular_24h", "popular_6h", "popular_1h",
	"item_knn", "ease_decayed_90d", "own_repeats", "own_decayed_45d", "tifu_knn",
}

// towersName names the model's own scores without terms, which the report shows beside the
// baselines.
const towersName = "towers_alone"

const (
	dayMS = 24 * 60 * 60 * 1000
	// ownHalfLifeDays is the half-life of a positive in own_decayed_45d.
	ownHalfLifeDays = 45
	// A tie-break must be far below the smallest meaningful difference: 1 in counts, about 1e-3 in
	// cosines.
	tieScale = 1e-4
)

// newBaselines builds the baselines from the actions of the training users up to the cut. Only
// tifu_knn reads earlier actions of held-out users as well, to choose its setting.
func newBaselines(ctx context.Context, o *Options, p *population, related *scoring.Related) (map[string]sparseScores, error) {
	t := collectTraining(o.Data, p.meta.CutMS)
	tifu, err := newTIFUKNN(ctx, o, p, t)
	if err != nil {
		return nil, err
	}
	if o.CountAllUsers {
		t = collectUsers(o, p.meta.CutMS)
	}
	tie := scaleCounts(t.countSince(28), tieScale)
	return map[string]sparseScores{
		"popular":          {common: t.countSince(math.Inf(1))},
		"popular_28d":      {common: t.countSince(28)},
		"popular_7d":       {common: addVectors(t.countSince(7), tie)},
		"popular_24h":      {common: addVectors(t.countSince(1), tie)},
		"popular_6h":       {common: addVectors(t.countSince(6./24), tie)},
		"popular_1h":       {common: addVectors(t.countSince(1./24), tie)},
		"item_knn":         {tie, newKNN(p, t, tie).newWriter},
		"ease_decayed_90d": scoreRelated(p, tie, related),
		"own_repeats":      scoreOwn(p, tie, 0),
		"own_decayed_45d":  scoreOwn(p, tie, ownHalfLifeDays),
		"tifu_knn":         {tifu.tie, tifu.newWriter},
	}, nil
}

// training holds the positives of the training users up to a time.
type training struct {
	meta  dataset.Meta
	all   *dataset.Dataset // of which the users are a sample; nil: they are all
	first int              // the first counted user of all
	endMS int64
	items [][]int32 // by user, oldest first
	times [][]int64
}

func collectTraining(d *dataset.Dataset, endMS int64) *training {
	return collectUsers(&Options{Data: d}, endMS)
}

// firstCounted returns the first user of a data set whom the baselines count.
func (o *Options) firstCounted(d *dataset.Dataset) int {
	if o.CountAllUsers {
		return 0
	}
	return d.Meta().HeldoutUsers
}

func collectUsers(o *Options, endMS int64) *training {
	d := o.Data
	t := &training{meta: d.Meta(), first: o.firstCounted(d.Whole()), endMS: endMS}
	if d.Whole() != d {
		t.all = d.Whole()
	}
	for u := o.firstCounted(d); u < d.Users(); u++ {
		q := d.User(u)
		if items, times := listPositives(&q, t.meta.Positive, 0, q.Past(endMS+1)); len(items) > 0 {
			t.items, t.times = append(t.items, items), append(t.times, times)
		}
	}
	return t
}

// countSince counts the positives of each item in the last days, from all training users.
func (t *training) countSince(days float64) []float64 {
	n := make([]float64, t.meta.Items)
	count := func(items []int32, times []int64) {
		for i, ms := range times {
			if float64(t.endMS-ms) < days*dayMS {
				n[items[i]]++
			}
		}
	}
	if t.all == nil {
		for u := range t.items {
			count(t.items[u], t.times[u])
		}
		return n
	}
	for u := t.first; u < t.all.Users(); u++ {
		q := t.all.User(u)
		count(listPositives(&q, t.meta.Positive, 0, q.Past(t.endMS+1)))
	}
	return n
}

// scaleCounts maps counts to [0, scale).
func scaleCounts(counts []float64, scale float64) []float64 {
	s, most := make([]float64, len(counts)), slices.Max(counts)
	for i, c := range counts {
		s[i] = scale * c / (1 + most)
	}
	return s
}

func addVectors(a, b []float64) []float64 { return floats.AddTo(make([]float64, len(a)), a, b) }

// scoreOwn scores an item by its positives in the user's own history. A positive counts 1, or half
// as much after every halfLife days unless halfLife is 0.
func scoreOwn(p *population, tie []float64, halfLife float64) sparseScores {
	write := func(k int, s *sheet) {
		items, times := p.pastPositives(k)
		for i, item := range items {
			*s.scoreOf(item, tie[item]) += scoring.Decay(p.members[k].endMS-times[i], halfLife)
		}
	}
	return sparseScores{tie, func() func(int, *sheet) { return write }}
}

// scoreRelated scores items by EASE. Items outside of its matrix have only the tie-break.
func scoreRelated(p *population, tie []float64, r *scoring.Related) sparseScores {
	write := func(k int, s *sheet) {
		for row, x := range r.PredictItems(p.readActions(k), p.meta.Positive, p.members[k].endMS) {
			*s.scoreOf(r.Items[row], tie[r.Items[row]]) += x
		}
	}
	return sparseScores{tie, func() func(int, *sheet) { return write }}
}
