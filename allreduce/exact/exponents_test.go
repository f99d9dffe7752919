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

// TestAllPairsOfExponents compares the loops that take eight exponents at a time with their
// definitions. The odd length leaves a rest.
func TestAllPairsOfExponents(t *testing.T) {
	const room, n = 6, 1<<16 + 5
	now, seen, next, want := make([]int8, n), make([]int8, n), make([]int8, n), make([]int8, n)
	var outgrown []int
	for b, pair := range rand.New(rand.NewPCG(1, 2)).Perm(n) {
		now[b], seen[b] = int8(pair), int8(pair>>8)
		if want[b] = now[b]; seen[b] > exact.MinExponent {
			want[b] = int8(min(int(seen[b])+room, exact.MaxExponent))
		}
		if seen[b] >= now[b] {
			outgrown = append(outgrown, b)
		}
	}
	if exact.NextExponents(next, now, seen, room); !slices.Equal(next, want) {
		t.Error("the next exponents differ")
	}
	if !slices.Equal(slices.Collect(exact.OutgrownBlocks(seen, now)), outgrown) {
		t.Error("the outgrown blocks differ")
	}
	if got, want := exact.HashExponents(now, 99), exact.HashWords(exact.ExponentWords(now), 99); got != want {
		t.Errorf("hash %x, want %x", got, want)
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
