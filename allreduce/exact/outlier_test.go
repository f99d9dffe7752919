package exact_test

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/ringleader-dev/ringleader/allreduce/exact"
)

// TestOutliers: the sum of outliers over shards is the sum of their rounded values, and no word or
// carry leaves its range.
func TestOutliers(t *testing.T) {
	rng := rand.New(rand.NewPCG(2, 2))
	for _, wordBits := range []int{16, 32} {
		for range 2000 {
			shards := 1 + rng.IntN(40)
			f, e := exact.Fraction(wordBits, shards), int8(rng.IntN(40)-20)
			carries, words, want := int64(0), int64(0), 0.0
			for range shards {
				x := float32(math.Ldexp(2*rng.Float64()-1, int(e)+rng.IntN(f)))
				carry, word, ok := exact.SplitOutlier(x, e, f)
				if !ok {
					t.Fatalf("%g does not convert, with exponent %d and %d bits", x, e, f)
				}
				carries, words = carries+int64(carry), words+word
				want += math.RoundToEven(math.Ldexp(float64(x), f-int(e)))
			}
			if limit := int64(1) << (wordBits - 1); carries >= limit || carries < -limit || words >= limit || words < -limit {
				t.Fatalf("sums %d and %d over %d shards leave words of %d bits", carries, words, shards, wordBits)
			}
			got := exact.JoinOutlier(int32(carries), words, e, f, 3)
			if want := float32(want * (math.Ldexp(1, int(e)-f) / 3)); got != want {
				t.Fatalf("sum %g, want %g", got, want)
			}
		}
	}
	for _, x := range []float64{math.NaN(), math.Inf(1), math.Inf(-1), math.Ldexp(1, 2+28-1), -math.Ldexp(1, 2+28-1)} {
		if _, _, ok := exact.SplitOutlier(float32(x), 2, 28); ok {
			t.Errorf("%g converts", x)
		}
	}
}

func TestExpectExponents(t *testing.T) {
	next, seen := []int8{exact.MinExponent + 1, 5, exact.MinExponent + 1}, []int8{exact.MinExponent, exact.MinExponent, -3}
	exact.ExpectExponents(next, seen, 28)
	if want := [3]int8{-12, 5, exact.MinExponent + 1}; [3]int8(next) != want {
		t.Errorf("exponents %v, want %v", next, want)
	}
}
