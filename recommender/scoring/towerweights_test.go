package scoring

import (
	"math"
	"math/rand/v2"
	"testing"

	"gonum.org/v1/gonum/floats"

	"github.com/ringleader-dev/ringleader/dataset"
)

// weighBesideNoCounts weighs towers beside a network that gives every item the score 0.
func weighBesideNoCounts(t *testing.T, d *dataset.Dataset, items []float32, embed func(user int, atMS int64) []float32) TowerWeights {
	t.Helper()
	towers := Towers{Dim: len(items) / d.Meta().Items, Items: items}
	towers.EmbedUsers = func(users []int32, atMS int64) (vectors []float32, _ error) {
		for _, user := range users {
			vectors = append(vectors, embed(int(user), atMS)...)
		}
		return vectors, nil
	}
	weights, err := WeighTowers(t.Context(), d, newZeroNetwork(4, nil), towers)
	noError(t, err)
	return weights
}

// Users choose by a softmax of 4 times the towers' product. The fit finds that weight only if it
// pairs each user with their own vector.
func TestWeighingFindsTheTrueWeight(t *testing.T) {
	const dim, weight = 8, 4
	random := rand.New(rand.NewPCG(3, 4))
	s := newShop()
	s.users = 800
	s.items = 200
	users := drawVectors(random, s.users, dim)
	items := drawVectors(random, s.items, dim)
	embed := func(user int, _ int64) []float32 { return users[user*dim:][:dim] }
	s.choose = func(random *rand.Rand, user, _ int) int {
		noisy := make([]float64, s.items)
		for item := range noisy {
			noisy[item] = weight*float64(DotProduct(embed(user, 0), items[item*dim:])) - math.Log(random.ExpFloat64())
		}
		return floats.MaxIdx(noisy)
	}
	got := weighBesideNoCounts(t, s.open(t), items, embed)
	if math.Abs(got.All-weight) > .4 || math.Abs(got.NewOnly-weight) > .4 {
		t.Errorf("the weights are %g and %g; want %d", got.All, got.NewOnly, weight)
	}
}

// Each week has its own hits. These towers know nothing about users, but they do know the hits that
// follow each moment. That is worth nothing after the cut.
func TestHindsightEarnsNoWeight(t *testing.T) {
	const kinds = 20
	s := newShop()
	s.users = 800
	s.items = 10 * kinds
	order := rand.New(rand.NewPCG(3, 4)).Perm(kinds)
	hitsAt := func(ms int64) int { return order[(ms-startMS)/(7*dayMS)] }
	s.choose = func(random *rand.Rand, _, _ int) int { return random.IntN(s.items) }
	s.edit = func(_ int, q *dataset.Sequence) {
		for i := 0; i < len(q.Item); i += 2 {
			q.Item[i] = int32(10*hitsAt(q.TimeMS[i])) + q.Item[i]%10
		}
	}
	items := make([]float32, s.items*kinds)
	for item := range s.items {
		items[item*kinds+item/10] = 1
	}
	got := weighBesideNoCounts(t, s.open(t), items, func(_ int, atMS int64) []float32 {
		vector := make([]float32, kinds)
		vector[hitsAt(atMS+7*dayMS/2)] = 1
		return vector
	})
	// The hits are 21 times as popular as other items, so a naive fit gives them a weight of 3.
	if common := got.Mix.Common; math.Abs(common[allItems]) > .5 || math.Abs(common[newItems]) > .5 {
		t.Errorf("what the towers say to all users has the weights %v; want about 0", common)
	}
}
