package impressions

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
)

func fitDays(days ...[]float32) (f dataset.NumberFeature) {
	var summaries []numberSummary
	for _, values := range days {
		var s quantileSample
		for _, x := range values {
			s.addValue(x)
		}
		if s.count > 0 {
			summaries = append(summaries, s.summarize())
		}
	}
	fitNumber(&f, summaries)
	return f
}

// The days differ in size. The values come in ascending order, which would fool a sample that
// prefers early or late ones.
func TestEdgesOfManyNumbers(t *testing.T) {
	const n = 10 * mostSampled
	values := make([]float32, n)
	for i := range values {
		values[i] = float32(i)
	}
	f := fitDays(values[:n/10], values[n/10:n/2], values[n/2:])
	if len(f.Edges) != rampsOfNumber+1 || f.Edges[0] != 0 || f.Edges[rampsOfNumber] != n-1 || f.Median != f.Edges[rampsOfNumber/2] {
		t.Fatalf("%+v; want edges from the least to the greatest value, with the median in the middle", f)
	}
	for k, edge := range f.Edges {
		if share := float64(edge) / n; math.Abs(share-float64(k)/rampsOfNumber) > .01 {
			t.Errorf("edge %d has a share of %.3f below it", k, share)
		}
	}
}

func TestRamps(t *testing.T) {
	missing := float32(math.NaN())
	e := &dataset.FeatureEncoding{Numbers: []dataset.NumberFeature{
		fitDays([]float32{0, 0, 0, 0, 0, 0, 2, 10, missing}),
		fitDays([]float32{7, 7}),
		fitDays([]float32{missing}),
		fitDays([]float32{-math.MaxFloat32, math.MaxFloat32}),
	}}
	for _, c := range []struct{ numbers, want []float32 }{
		{[]float32{4, 7, 1, 0}, []float32{.5, -.25, 0, 0, 1, 0, 0}},
		{[]float32{-1e30, 1e30, missing, math.MaxFloat32}, []float32{-.5, -.5, 0, 0, 1, .5, 0}},
		{[]float32{missing, missing, missing, missing}, []float32{0, 0, 1, 1, 1, 0, 1}},
	} {
		got := slices.Repeat([]float32{9}, e.CountRamps())
		if e.WriteRamps(got, c.numbers); !slices.Equal(got, c.want) {
			t.Errorf("%v become %v, want %v", c.numbers, got, c.want)
		}
	}
}

// The judge is the definition of a ramp. Many numbers are equal to an edge.
func TestRampsOfRandomNumbers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	draw := func() float32 { return float32(random.IntN(41)-20) / 7 }
	for range 10_000 {
		edges := make([]float32, 1+random.IntN(rampsOfNumber+1))
		for k := range edges {
			edges[k] = draw()
		}
		slices.Sort(edges)
		edges = slices.Compact(edges)
		x := draw()
		want := make([]float32, len(edges))
		for k := range len(edges) - 1 {
			low, high := float64(edges[k]), float64(edges[k+1])
			want[k] = float32(max(0, min((float64(x)-low)/(high-low), 1))) - .5
		}
		e := &dataset.FeatureEncoding{Numbers: []dataset.NumberFeature{{Edges: edges}}}
		got := slices.Repeat([]float32{9}, e.CountRamps())
		if e.WriteRamps(got, []float32{x}); !slices.Equal(got, want) {
			t.Fatalf("%v between %v becomes %v, want %v", x, edges, got, want)
		}
	}
}
