package fused

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"

	"golang.org/x/sys/cpu"

	"github.com/ringleader-dev/ringleader/allreduce/exact"
)

const testElements = 3 * normBlock

func newRandom(t *testing.T) *rand.Rand {
	if !cpu.X86.HasAVX2 {
		t.Skip("the kernels need AVX2")
	}
	return rand.New(rand.NewPCG(41, 1))
}

// drawVector returns an aligned vector of testElements.
func drawVector[T any](draw func(i int) T) []T {
	v := make([]T, testElements+32)
	for uintptr(unsafe.Pointer(&v[0]))%32 != 0 {
		v = v[1:]
	}
	for i := range testElements {
		v[i] = draw(i)
	}
	return v[:testElements]
}

// drawValue returns a value below limit: often the largest one, or a tie between multiples of unit.
func drawValue(rng *rand.Rand, limit float32, unit float64) float32 {
	largest := math.Nextafter32(limit, 0)
	v := []float32{
		0, largest, math.SmallestNonzeroFloat32, float32((float64(rng.IntN(1000)) + .5) * unit),
		float32(math.Ldexp(rng.Float64()*float64(limit), -rng.IntN(60))), rng.Float32() * limit,
	}[rng.IntN(6)]
	return min(v, largest) * float32(1-2*rng.IntN(2))
}

// spoilBlock puts a value that cannot be added into x in most trials. It returns the number of
// elements before the block of that value.
func spoilBlock(rng *rand.Rand, x []float32, limit func(i int) float32) int {
	i := rng.IntN(len(x))
	bad := []float32{float32(math.NaN()), float32(math.Inf(-1)), limit(i), -limit(i)}
	if k := rng.IntN(6); k < len(bad) {
		x[i] = bad[k]
		return i / exact.BlockElements * exact.BlockElements
	}
	return len(x)
}

func TestToFixed(t *testing.T) {
	rng := newRandom(t)
	for trial := range 40 {
		limit, first := exact.Limit(1<<rng.IntN(16)), trial%2 == 0
		x := drawVector(func(i int) float32 { // blocks below 8 take another way
			return drawValue(rng, min(limit, []float32{8, 9, 1 << 15}[i/exact.BlockElements%3]), 0x1p-48)
		})
		good := spoilBlock(rng, x, func(int) float32 { return limit })
		acc := drawVector(func(int) int64 { return int64(rng.Uint64()) })
		want := slices.Clone(acc)
		if first {
			clear(want[:good])
		}
		_, _, sum := exact.ToFixed(want, x[:good], limit)
		if done, total := ToFixed(acc, x, limit, first); done != good || total != sum || !slices.Equal(acc, want) {
			t.Fatalf("trial %d: %d elements with the total %d, want %d with %d, and the same words", trial, done, total, good, sum)
		}
	}
}

func drawExponents(rng *rand.Rand) []int8 {
	e := make([]int8, exact.Blocks(testElements))
	for b := range e {
		e[b] = int8(exact.MinExponent + rng.IntN(exact.MaxExponent-exact.MinExponent+1))
	}
	e[0], e[1] = exact.MinExponent, exact.MaxExponent
	return e
}

func TestToBlocks(t *testing.T) {
	rng := newRandom(t)
	for trial := range 64 {
		fraction, first, used, seen := trial/2, trial%2 == 0, drawExponents(rng), drawExponents(rng)
		unit := func(i int) float64 { return math.Ldexp(1, int(used[i/exact.BlockElements])-fraction) }
		limit := func(i int) float32 { return float32((math.Ldexp(1, fraction) - .5) * unit(i)) }
		x := drawVector(func(i int) float32 { return drawValue(rng, limit(i), unit(i)) })
		good := spoilBlock(rng, x, limit)
		acc := drawVector(func(int) int32 { return int32(rng.Uint32()) })
		want, wantSeen := slices.Clone(acc), slices.Clone(seen)
		if first {
			clear(want[:good])
		}
		_, _, sum := exact.ToBlocks(want, x[:good], used, fraction)
		exact.RaiseExponents(wantSeen, x[:good])
		done, total := ToBlocks(acc, x, used, seen, fraction, first)
		if done != good || int32(total) != int32(sum) || !slices.Equal(acc, want) || !slices.Equal(seen, wantSeen) {
			t.Fatalf("trial %d: %d elements with the total %d, want %d with %d, and the same words and exponents",
				trial, done, int32(total), good, int32(sum))
		}
	}
}

func sameBits(a, b float32) bool { return math.Float32bits(a) == math.Float32bits(b) }

func TestMeans(t *testing.T) {
	rng := newRandom(t)
	got, want := drawVector(func(int) float32 { return 0 }), make([]float32, testElements)
	check := func(name string, total, wantTotal int64, squares float64, ok bool) {
		t.Helper()
		if !ok || total != wantTotal || squares != exact.SquaredNorm(want) || !slices.EqualFunc(got, want, sameBits) {
			t.Fatalf("%s: %v, total %d, squares %v; want %d, %v, and the same means", name, ok, total, squares, wantTotal, exact.SquaredNorm(want))
		}
	}
	for trial := range 32 {
		divisor := []float64{1, 3, 1024, 1531, 1e9 + 7}[trial%5]
		wide := drawVector(func(int) int64 { return int64(rng.Uint64()) >> rng.IntN(64) })
		wide[0], wide[1] = math.MinInt64, math.MaxInt64
		exact.FromFixed(want, wide, divisor)
		total, squares, ok := FromFixed(got, wide, divisor)
		check("exact64", total, exact.SumInt64(wide), squares, ok)

		narrow, used := drawVector(func(int) int32 { return int32(rng.Uint32()) >> rng.IntN(32) }), drawExponents(rng)
		if trial%2 == 0 { // squares of one size show the order of their additions
			clear(used)
		}
		exact.FromBlocks(want, narrow, used, trial, divisor)
		total, squares, ok = FromBlocks(got, narrow, used, trial, divisor)
		check("exact32", total, exact.SumInt64(narrow), squares, ok)
	}
}

func TestUnalignedVectorsAreLeft(t *testing.T) {
	x, acc := drawVector(func(int) float32 { return 1 }), drawVector(func(int) int64 { return 1 })
	if done, _ := ToFixed(acc[1:], x[1:], 8, true); done != 0 {
		t.Errorf("converted %d unaligned elements", done)
	}
	if _, _, ok := FromFixed(x[:normBlock+8], acc[:normBlock+8], 1); ok {
		t.Error("took the norm of a part of a block")
	}
}
