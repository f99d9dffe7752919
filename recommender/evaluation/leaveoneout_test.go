package evaluation

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/recommender/model"
)

const splitItems = 40

// newLeaveOneOut returns users with 1 to 12 different items, and their data set.
func newLeaveOneOut(t *testing.T) ([]dataset.Sequence, *dataset.Dataset) {
	t.Helper()
	r, dir := rand.New(rand.NewPCG(1, 2)), t.TempDir()
	m := dataset.Meta{Name: "split", EvalDays: 14, Types: []string{"buy"}, Positive: []bool{true}}
	users := make([]dataset.Sequence, 120)
	for u := range users {
		q := &users[u]
		q.ID = fmt.Sprint(u)
		for i, item := range r.Perm(splitItems)[:1+u%12] {
			q.Item, q.Action, q.TimeMS = append(q.Item, int32(item)), append(q.Action, 0), append(q.TimeMS, toyCut+int64(i))
		}
		m.CutMS = max(m.CutMS, q.TimeMS[m.CountBeforeTargets(q)-1])
	}
	w, err := dataset.NewWriter(dir, m)
	check(t, err)
	for i := range splitItems {
		check(t, w.Item(fmt.Sprint(i), "", ""))
	}
	for _, q := range m.SortUsers(users) {
		check(t, w.UserWithTargets(q))
		check(t, w.User(q.Slice(0, m.CountBeforeTargets(&q))))
	}
	check(t, w.Vectors(dataset.Vectors{Rows: splitItems, Cols: 1, Data: slices.Repeat([]float32{1}, splitItems)}, "ones"))
	_, err = w.Close(t.Context())
	check(t, err)
	return users, open(t, dir)
}

// cyclicTowers prefer the items whose numbers follow the user's newest item.
type cyclicTowers struct{ zeroTowers }

func cyclicScore(newest, item int32) float64 {
	return float64((newest - item + splitItems) % splitItems)
}

func (cyclicTowers) Dim() int { return splitItems }

func (cyclicTowers) Users(b *dataset.Batch, out []float32) error {
	for i := range out {
		out[i] = float32(cyclicScore(b.Item[b.Offset[i/splitItems+1]-1], int32(i%splitItems)))
	}
	return nil
}

func (cyclicTowers) Items(_ context.Context, out []float32) error {
	for i := range splitItems {
		out[i*splitItems+i] = 1
	}
	return nil
}

// countHits computes HR@10 and NDCG@10 of the action at a distance from each user's end, by
// counting the better and the equal items.
func countHits(users []dataset.Sequence, back int, score func(newest, item int32) float64) (hit, gain float64) {
	users = slices.DeleteFunc(slices.Clone(users), func(q dataset.Sequence) bool { return len(q.Item) < 3 })
	for _, q := range users {
		n, better, equal := len(q.Item)-back, 0, 0
		for item := range int32(splitItems) {
			switch s, target := score(q.Item[n-1], item), score(q.Item[n-1], q.Item[n]); {
			case slices.Contains(q.Item[:n], item):
			case s > target:
				better++
			case s == target:
				equal++
			}
		}
		for place := better; place < min(better+equal, 10); place++ {
			weight := 1 / float64(equal*len(users))
			hit, gain = hit+weight, gain+weight/math.Log2(float64(place+2))
		}
	}
	return hit, gain
}

func TestLeaveOneOutEqualsBruteForce(t *testing.T) {
	users, d := newLeaveOneOut(t)
	popular := make([]float64, splitItems)
	for _, q := range users {
		if len(q.Item) > 2 {
			q.Item = q.Item[:len(q.Item)-2]
		}
		for _, item := range q.Item {
			popular[item]++
		}
	}
	o := Options{Data: d, TowersOnly: true, OpenTowers: func(context.Context) (model.Towers, error) { return cyclicTowers{}, nil }}
	for protocol, back := range map[Protocol]int{"": 1, LastItem: 1, SecondLastItem: 2} {
		o.Protocol = protocol
		r, err := Run(t.Context(), o)
		check(t, err)
		compare := func(name string, got NewFigures, score func(newest, item int32) float64) {
			hit, gain := countHits(users, back, score)
			if got.Users != 100 || math.Abs(got.HitRateAt10-hit) > 1e-4 || math.Abs(got.NDCGAt10-gain) > 1e-4 ||
				got.NDCGInterval[0] >= gain || got.NDCGInterval[1] <= gain || got.HitRateInterval[0] >= hit || got.HitRateInterval[1] <= hit {
				t.Errorf("protocol %q, %s: %+v; want HR@10 %g and NDCG@10 %g of 100 users", protocol, name, got, hit, gain)
			}
		}
		compare("model", r.NewOnly, cyclicScore)
		compare("popular", r.Baselines["popular"].NewOnly, func(_, item int32) float64 { return popular[item] })
	}
	o.Protocol = Window
	if _, err := Run(t.Context(), o); err == nil || !strings.Contains(err.Error(), "leave-one-out split") {
		t.Errorf("window: %v", err)
	}
}

// The row of the terms does not depend on the towers, and is the whole score if these add nothing.
func TestTermsAlone(t *testing.T) {
	_, d := newLeaveOneOut(t)
	run := func(towers model.Towers) *Report {
		r, err := Run(t.Context(), Options{Data: d, OpenTowers: func(context.Context) (model.Towers, error) { return towers, nil }})
		check(t, err)
		return r
	}
	with, without := run(cyclicTowers{}), run(zeroTowers{})
	if got := with.Baselines[termsName].NewOnly; got != without.NewOnly || got == with.NewOnly {
		t.Errorf("terms alone %+v, model without towers %+v, model %+v", got, without.NewOnly, with.NewOnly)
	}
}
