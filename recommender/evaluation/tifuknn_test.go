package evaluation

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/synth"
)

func TestTIFUVectorByHand(t *testing.T) {
	s := tifuSetting{m: 2, rb: .5, rg: .1}
	// Three baskets: {0, 1}, {1} and {1, 2}. The first group has one basket, the second has two. An
	// item counts once in a basket.
	got := s.weighItems([]int32{1, 0, 1, 1, 2, 1}, []int64{5, 5, 5, 6, 7, 7})
	want := sparseVector{{0, .05}, {1, .05 + .125 + .25}, {2, .25}}
	if !slices.EqualFunc(got, want, func(a, b element) bool {
		return a.index == b.index && math.Abs(float64(a.value-b.value)) < 1e-7
	}) {
		t.Errorf("vector %v, want %v", got, want)
	}
}

// The reference computes all distances with dense vectors and sorts the users.
func TestTIFUKNNAgainstReference(t *testing.T) {
	d := newSyntheticDataset(t, synth.Options{Users: 150, Items: 60, Actions: 90, Ties: .5})
	p := newPopulation(d, 5, Window)
	training := collectTraining(d, p.meta.CutMS)
	x := fitTIFUKNN(tifuSetting{k: 9, m: 3, rb: .9, rg: .7, alpha: .4}, p, training)
	dense := func(v sparseVector) []float64 {
		all := make([]float64, p.items)
		for _, e := range v {
			all[e.index] = float64(e.value)
		}
		return all
	}
	for k := range p.members {
		own := dense(x.memberVector(k))
		type neighbour struct {
			distance float64
			vector   []float64
		}
		var users []neighbour
		for u := range training.items {
			v, sum := dense(x.weighItems(training.items[u], training.times[u])), 0.0
			for i := range v {
				sum += (v[i] - own[i]) * (v[i] - own[i])
			}
			users = append(users, neighbour{sum, v})
		}
		slices.SortFunc(users, func(a, b neighbour) int { return cmp.Compare(a.distance, b.distance) })
		want := make([]float64, p.items)
		for i := range want {
			want[i] = .4 * own[i]
			for _, u := range users[:9] {
				want[i] += .6 * u.vector[i] / 9
			}
		}
		wantNear(t, "tifu_knn", score(t, sparseScores{x.tie, x.newWriter}.scoreAll, p.items, k)[0], want, 1e-8)
	}
}

func TestMoveSmallest(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	for n := range 40 {
		values, indices := make([]float64, n), make([]int32, n)
		for i := range values {
			values[i], indices[i] = float64(r.IntN(12)), int32(i)
		}
		want := slices.Sorted(slices.Values(values))
		for k := range n + 1 {
			moveSmallest(indices, values, k)
			got := slices.Clone(indices[:k])
			slices.SortFunc(got, func(a, b int32) int { return cmp.Compare(values[a], values[b]) })
			for i, index := range got {
				if values[index] != want[i] {
					t.Fatalf("%d of %d: place %d has %g, want %g", k, n, i, values[index], want[i])
				}
			}
		}
	}
}

// A report says so if TIFU-KNN has only a sample of the training users.
func TestSampleOfTIFUKNNIsNoted(t *testing.T) {
	for _, users := range []int{19_999, 20_000, 50_001} {
		past := &training{items: slices.Repeat([][]int32{{0}}, users), times: slices.Repeat([][]int64{{0}}, users)}
		past.meta.Items = 1
		used, note := len(fitTIFUKNN(tifuSettings[0], &population{items: 1}, past).vectors), strings.Join(past.noteSample(), "")
		if strings.Contains(note, fmt.Sprintf(" %d of the %d ", used, users)) != (used < users) {
			t.Errorf("%d of %d users are used, and the note is %q", used, users, note)
		}
	}
}
