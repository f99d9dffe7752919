// Package sample chooses the cases that `make test-all` takes from an expensive sweep.
//
// The variable SAMPLE_SEED turns sampling on, and the same seed always chooses the same cases.
// Without it, every function here keeps all cases.
package sample

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
)

// Seed returns SAMPLE_SEED, or 0 if sampling is off.
func Seed() int { return readNumber("SAMPLE_SEED") }

func readNumber(variable string) int {
	text := cmp.Or(os.Getenv(variable), "0")
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 {
		panic(fmt.Sprintf("read %s: %q; expected a number from 0 on", variable, text))
	}
	return n
}

// Slice returns n cases of a table, in their order. Each test draws independently of the others.
func Slice[T any](t testing.TB, n int, table []T) []T {
	if Seed() == 0 || n >= len(table) {
		return table
	}
	t.Logf("SAMPLE_SEED=%d chooses %d of %d cases", Seed(), n, len(table))
	places := newRandom(t).Perm(len(table))[:n]
	slices.Sort(places)
	drawn := make([]T, n)
	for i, place := range places {
		drawn[i] = table[place]
	}
	return drawn
}

// Map is [Slice] for a table whose cases have names.
func Map[T any](t testing.TB, n int, table map[string]T) map[string]T {
	drawn := map[string]T{}
	for _, name := range Slice(t, n, slices.Sorted(maps.Keys(table))) {
		drawn[name] = table[name]
	}
	return drawn
}

// Mark skips a test with the probability 1 - 1/SAMPLE_EVERY. `make test-all` raises that variable
// above 1 only after the suite has passed in full with the same subject, so .ci/inputs must count
// the test's file, and the code that it is about, among that subject.
func Mark(t testing.TB) {
	t.Helper()
	if every := readNumber("SAMPLE_EVERY"); Seed() != 0 && every > 1 && newRandom(t).IntN(every) != 0 {
		t.Skipf("not in the sample of SAMPLE_SEED=%d SAMPLE_EVERY=%d", Seed(), every)
	}
}

func newRandom(t testing.TB) *rand.Rand {
	return rand.New(rand.NewPCG(uint64(Seed()), uint64(crc32.ChecksumIEEE([]byte(t.Name())))))
}
