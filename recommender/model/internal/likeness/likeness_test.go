package likeness

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// drawVectors returns vectors around one direction, so that their cosines are in all ranges. The
// first is zero, and the next ones are tiny and huge.
func drawVectors(rng *rand.Rand, rows, dim int) []float32 {
	vectors := make([]float32, rows*dim)
	for row := range rows {
		scale := []float64{0, 1e-20, 1e25, 1}[min(row, 3)]
		noise := 3 * rng.Float64()
		for c := range dim {
			vectors[row*dim+c] = float32(scale * (1 + noise*rng.NormFloat64()))
		}
	}
	return vectors
}

func drawRows(rng *rand.Rand, n, rows int) []int32 {
	drawn := make([]int32, n)
	for i := range drawn {
		drawn[i] = rng.Int32N(int32(rows))
	}
	return drawn
}

func drawWeights(rng *rand.Rand, n int) [][Weights]float32 {
	weights := make([][Weights]float32, n)
	for i := range weights {
		weights[i] = [Weights]float32{1, rng.Float32(), rng.Float32() / 1000, float32(rng.IntN(2))}
	}
	return weights
}

func readItems(vectors []float32, dim int) *Items {
	l := &Items{}
	l.Read(len(vectors)/dim, dim, func(row int) ([]float32, int32) { return vectors[row*dim:], int32(row % 5) })
	return l
}

func haveSameBits(a, b []float32) bool {
	return slices.EqualFunc(a, b, func(x, y float32) bool { return math.Float32bits(x) == math.Float32bits(y) })
}

// TestSameBitsAsPlainCode compares the code that this processor uses with the definition.
func TestSameBitsAsPlainCode(t *testing.T) {
	const rows, stride, untouched = 60, Counts + 3, -7
	rng := rand.New(rand.NewPCG(1, 2))
	for _, dim := range []int{1, 2, 3, 4, 7, 33, 64, 130} {
		vectors := drawVectors(rng, rows, dim)
		items := readItems(vectors, dim)
		plain := &Items{dim: dim, unit: slices.Clone(vectors), interest: items.interest}
		plain.normalisePlainly()
		if !haveSameBits(items.unit, plain.unit) {
			t.Fatalf("vectors of %d numbers are scaled differently", dim)
		}
		for _, actions := range []int{0, 1, 7, 8, 9, 64, 65, 100, 1001} {
			candidates := drawRows(rng, rng.IntN(40), rows)
			past := drawRows(rng, actions, rows)
			weights := drawWeights(rng, actions)
			got := slices.Repeat([]float32{untouched}, len(candidates)*stride)
			want := slices.Clone(got)
			for i, candidate := range candidates {
				plain.countPlainly(want[i*stride:][:Counts], candidate, past, weights)
			}
			for _, items.isNarrow = range []bool{false, true} {
				got := slices.Clone(got)
				if items.CountMatches(got, stride, candidates, past, weights); !haveSameBits(got, want) {
					t.Fatalf("%d actions, vectors of %d numbers, narrow %v:\n got %v\nwant %v", actions, dim, items.isNarrow, got, want)
				}
			}
		}
	}
}

func BenchmarkCountMatches(b *testing.B) {
	const rows, dim, candidates, actions = 300, 64, 200, 100
	rng := rand.New(rand.NewPCG(1, 2))
	items := readItems(drawVectors(rng, rows+3, dim)[3*dim:], dim)
	shown := drawRows(rng, candidates, rows)
	past := drawRows(rng, actions, rows)
	weights := drawWeights(rng, actions)
	out := make([]float32, candidates*Counts)
	b.Run("this processor", func(b *testing.B) {
		for b.Loop() {
			items.CountMatches(out, Counts, shown, past, weights)
		}
	})
	b.Run("plain", func(b *testing.B) {
		for b.Loop() {
			for _, candidate := range shown {
				items.countPlainly(out[:Counts], candidate, past, weights)
			}
		}
	})
}
