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

func drawExponents(rng *rand.Rand) []int8 {
	e := make([]int8, exact.Blocks(testElements))
	for b := range e {
		e[b] = int8(exact.MinExponent + rng.IntN(exact.MaxExponent-exact.MinExponent+1))
	}
	e[0], e[1] = exact.MinExponent, exact.MaxExponent
	return e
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
	if _, _, ok := FromFixed(x[1:][:normBlock], acc[1:][:normBlock], 1); ok {
		t.Error("converted unaligned elements")
	}
	if _, _, ok := FromFixed(x[:normBlock+8], acc[:normBlock+8], 1); ok {
		t.Error("took the norm of a part of a block")
	}
}
