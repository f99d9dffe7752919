package exact_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/allreduce/exact"
)

func TestNextExponents(t *testing.T) {
	now := []int8{5, 5, 5, -95, -95, 5}
	seen := []int8{9, 2, exact.MinExponent, exact.MinExponent, exact.MinExponent + 1, exact.MaxExponent - 1}
	next := make([]int8, len(now))
	exact.NextExponents(next, now, seen, 4)
	if want := []int8{13, 6, 5, -95, exact.MinExponent + 5, exact.MaxExponent}; !slices.Equal(next, want) {
		t.Errorf("next exponents %d, want %d", next, want)
	}
}

// TestSecondPassConverts: elements convert with the exponents that were taken from them, also the
// largest elements that have an exponent, and elements that are too small for one.
func TestSecondPassConverts(t *testing.T) {
	rng := rand.New(rand.NewPCG(8, 8))
	for range 2000 {
		x := []float32{math.Nextafter32(float32(math.Ldexp(1, rng.IntN(140+exact.MaxExponent)-140)), 0), float32(rng.NormFloat64())}
		x = x[:1+rng.IntN(2)]
		now, next, seen := exact.FirstExponents(1), make([]int8, 1), []int8{exact.MinExponent}
		exact.RaiseExponents(seen, x)
		exact.NextExponents(next, now, seen, 1)
		for _, fraction := range []int{exact.Fraction(16, 256), exact.Fraction(32, 24)} {
			if nan, over, _ := exact.ToBlocks(make([]int32, len(x)), x, next, fraction); nan+over > 0 {
				t.Fatalf("%g: %d NaN and %d beyond exponent %d, which was taken from %d", x, nan, over, next, seen)
			}
		}
	}
}
