package scoring

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestListsHaveTheBitsOfSingleNumbers compares the functions that this processor applies to lists
// with their definitions.
func TestListsHaveTheBitsOfSingleNumbers(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	values := []float64{0, math.Copysign(0, -1), 1. / tableSize, math.Nextafter(1./tableSize, 0), 1, -1, 1e-30, maxAgeHours}
	for range 20_003 {
		values = append(values, rng.NormFloat64()*math.Exp2(40*rng.Float64()-20))
	}
	counts, sums := make([]float64, len(values)), convert[float32](values)
	for i, x := range values {
		counts[i] = math.Abs(x)
	}
	logs, bent := appendManyLogs([]float32{7}, counts)[1:], appendAsinhs(nil, sums, relationGain, 3.7)
	hidden, slopes := slices.Clone(values), make([]float64, len(values))
	activateAll(hidden, slopes)
	for i, x := range values {
		y, slope := activate(x)
		got := [...]float64{float64(logs[i]), float64(bent[i]), hidden[i], slopes[i]}
		want := [...]float64{float64(float32(log1p(counts[i]))), float64(float32(asinh(relationGain * float64(sums[i]) / 3.7))), y, slope}
		for k := range got {
			if math.Float64bits(got[k]) != math.Float64bits(want[k]) {
				t.Fatalf("logarithm, asinh, activation and slope of %v: %v, want %v", x, got, want)
			}
		}
	}
}

func TestSortUnique(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var sorter itemSorter
	for range 500 {
		items, lowest, span := make([]int32, rng.IntN(100)), -rng.Int32N(2), int32(1)<<rng.IntN(20)
		for i := range items {
			items[i] = lowest + rng.Int32N(span)
		}
		want := slices.Compact(slices.Sorted(slices.Values(items)))
		if got := sorter.sortUnique(items); !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
}
