package state

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestTable compares a table with a Go map under random changes. Older tables must not change.
func TestTable(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var now table[int, int]
	want := map[int]int{}
	check := func(got table[int, int], want map[int]int) {
		t.Helper()
		keys := slices.Sorted(maps.Keys(want))
		var values []int
		for _, k := range keys {
			values = append(values, want[k])
			if v, found := got.get(k); !found || v != want[k] {
				t.Fatalf("key %d has %d, %t, want %d", k, v, found, want[k])
			}
		}
		if have := slices.Collect(got.values()); !slices.Equal(have, values) || got.length != len(want) {
			t.Fatalf("%d values %v, want %v", got.length, have, values)
		}
		walk := cursor[int, int]{chunks: got.chunks}
		for k := -1; k < 3001; k += 1 + r.IntN(3) {
			v, found := want[k]
			if have := walk.advanceTo(k); found != (have != nil) || found && *have != v {
				t.Fatalf("a cursor finds %v at key %d, want %d, %t", have, k, v, found)
			}
		}
		for i, c := range got.chunks {
			if len(c) == 0 || len(c) > maxChunk {
				t.Fatalf("chunk %d of %d has %d entries", i, len(got.chunks), len(c))
			}
		}
	}
	for round := range 40 {
		before, then := now, maps.Clone(want)
		for range 400 {
			k := r.IntN(3000)
			if grow := round%20 < 10; grow == (r.IntN(4) > 0) {
				now, want[k] = now.with(k, round), round
			} else {
				now = now.without(k)
				delete(want, k)
			}
		}
		keys := r.Perm(3000)[:r.IntN(3*maxChunk)]
		if round%2 == 0 {
			slices.Sort(keys) // neighbours share the copy of a chunk
		}
		all := maps.Clone(want)
		var entries []entry[int, int]
		for _, k := range keys {
			all[k], entries = -k, append(entries, entry[int, int]{k, -k})
		}
		check(now.withAll(entries...), all)
		check(now, want)
		check(before, then)
	}
	if len(now.chunks) == 0 {
		t.Fatal("the table ended empty: the test tests nothing")
	}
}
