package dataset

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestKnotsGiveTheMapOfTheRamps draws numbers between, on and far beyond their edges.
func TestKnotsGiveTheMapOfTheRamps(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	draw := func(n int) (x []float32) {
		for range n {
			x = append(x, float32(rng.NormFloat64()))
		}
		return x
	}
	e := &FeatureEncoding{}
	for edges := range 19 {
		e.Numbers = append(e.Numbers, NumberFeature{Edges: slices.Sorted(slices.Values(draw(edges)))})
	}
	const cols = 3
	n, ramps := len(e.Numbers), make([]float32, e.CountRamps())
	weights, bias := draw(cols*len(ramps)), draw(cols)
	table := e.ProjectKnots(weights, bias)
	numbers := draw(300 * n)
	for i := range numbers {
		special := append([]float32{MissingNumber(), -3e38, 3e38}, e.Numbers[i%n].Edges...)
		if rng.IntN(2) == 0 {
			numbers[i] = special[rng.IntN(len(special))]
		}
	}
	knots, shares := make([]int32, len(numbers)), make([]float32, len(numbers))
	e.LocateNumbers(knots, shares, numbers)
	for first := 0; first < len(numbers); first += n {
		e.WriteRamps(ramps, numbers[first:][:n])
		for c := range cols {
			got, want := 0.0, float64(bias[c])
			for k, x := range ramps {
				want += float64(x) * float64(weights[c*len(ramps)+k])
			}
			for i := first; i < first+n; i++ {
				at, share := int(knots[i])*cols+c, float64(shares[i])
				got += (1-share)*float64(table[at]) + share*float64(table[at+cols])
			}
			if !(math.Abs(got-want) < 1e-5) {
				t.Fatalf("numbers %v: %v, want %v", numbers[first:][:n], got, want)
			}
		}
	}
}
