package pinnersage

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func randomItems(rng *rand.Rand, n int) [][]float32 {
	centres := make([][]float64, 5)
	for i := range centres {
		centres[i] = []float64{rng.NormFloat64(), rng.NormFloat64(), rng.NormFloat64(), rng.NormFloat64()}
	}
	items := make([][]float32, n)
	for i := range items {
		norm, c := 0.0, centres[rng.IntN(len(centres))]
		x := make([]float64, len(c))
		for j := range x {
			x[j] = c[j] + .2*rng.NormFloat64()
			norm += x[j] * x[j]
		}
		for _, v := range x {
			items[i] = append(items[i], float32(v/math.Sqrt(norm)))
		}
	}
	return items
}

// joinNearest is Ward's method by its definition: it joins the pair of clusters whose union has the
// smallest increase of the sum of squares, which is half the squared distance.
func joinNearest(items [][]float32) [][]int {
	var clusters [][]int
	for i := range items {
		clusters = append(clusters, []int{i})
	}
	spread := func(members []int) (sum float64) {
		mean := make([]float64, len(items[0]))
		for _, i := range members {
			for j, x := range items[i] {
				mean[j] += float64(x) / float64(len(members))
			}
		}
		for _, i := range members {
			for j, x := range items[i] {
				sum += (float64(x) - mean[j]) * (float64(x) - mean[j])
			}
		}
		return sum
	}
	for {
		a, b, least := 0, 0, maxDistance*maxDistance/2
		for i := range clusters {
			for k := range i {
				if d := spread(slices.Concat(clusters[i], clusters[k])) - spread(clusters[i]) - spread(clusters[k]); d <= least {
					a, b, least = k, i, d
				}
			}
		}
		if a == b {
			break
		}
		clusters[a] = append(clusters[a], clusters[b]...)
		clusters = slices.Delete(clusters, b, b+1)
	}
	for _, c := range clusters {
		slices.Sort(c)
	}
	slices.SortFunc(clusters, func(a, b []int) int { return a[0] - b[0] })
	return clusters
}

func TestClustersAreThoseOfWard(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 30 {
		items := randomItems(rng, 1+rng.IntN(25))
		got, want := clusterByWard(items), joinNearest(items)
		slices.SortFunc(got, func(a, b []int) int { return a[0] - b[0] })
		if !slices.EqualFunc(got, want, slices.Equal) {
			t.Fatalf("%d items: clusters %v, want %v", len(items), got, want)
		}
	}
}

func TestAverageFollowsImportance(t *testing.T) {
	a, b := []float32{1, 0}, []float32{0, 1}
	if got := Average(nil, nil, 2); !slices.Equal(got, []float32{0, 0}) {
		t.Errorf("without items: %v, want zeros", got)
	}
	// Two clusters: one with two items of today, one with an item of 100 days ago.
	got := Average([][]float32{a, a, b}, []float64{0, 0, 100}, 2)
	x, y := 2.0, math.Exp(-1)
	want := []float64{x / math.Hypot(x, y), y / math.Hypot(x, y)}
	for i := range want {
		if math.Abs(float64(got[i])-want[i]) > 1e-6 {
			t.Errorf("average %v, want %v", got, want)
		}
	}
}

func TestDistancesHaveThePlainBits(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{0, 1, 4, 31, 32, 33, 65, MaxItems} {
		items, dim := make([][]float32, n), 1+rng.IntN(70)
		for i := range n * dim {
			items[i/dim] = append(items[i/dim], float32(rng.NormFloat64()))
		}
		if !slices.Equal(squaredDistances(items), measurePlainly(items)) {
			t.Errorf("%d items of %d elements have other distances", n, dim)
		}
	}
}
