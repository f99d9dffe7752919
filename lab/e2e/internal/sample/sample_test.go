package sample

import (
	"fmt"
	"maps"
	"slices"
	"testing"
)

func TestSeedsCoverATable(t *testing.T) {
	table, seen := []int{1, 2, 3, 4, 5, 6, 7}, map[int]bool{}
	for seed := range 30 {
		t.Setenv("SAMPLE_SEED", fmt.Sprint(seed+1))
		drawn := Slice(t, 2, table)
		if len(drawn) != 2 || drawn[0] >= drawn[1] || !slices.Equal(drawn, Slice(t, 2, table)) {
			t.Fatalf("seed %d draws %v, want the same two cases each time, in their order", seed+1, drawn)
		}
		seen[drawn[0]], seen[drawn[1]] = true, true
	}
	if len(seen) != len(table) {
		t.Errorf("the seeds have drawn only %v", seen)
	}
}

func TestAllCasesStayWithoutASeed(t *testing.T) {
	t.Setenv("SAMPLE_SEED", "")
	table := map[string]int{"a": 1, "b": 2, "c": 3}
	if drawn := Map(t, 1, table); !maps.Equal(drawn, table) {
		t.Errorf("got %v, want %v", drawn, table)
	}
}

func TestMarkKeepsAShare(t *testing.T) {
	for _, c := range []struct {
		seed, every string
		least, most int
	}{{"", "4", 100, 100}, {"7", "1", 100, 100}, {"7", "4", 12, 38}} {
		t.Setenv("SAMPLE_SEED", c.seed)
		t.Setenv("SAMPLE_EVERY", c.every)
		kept := 100
		for i := range 100 {
			Mark(&skipCounter{t, fmt.Sprint("Test", i), &kept})
		}
		if kept < c.least || kept > c.most {
			t.Errorf("%+v: %d of 100 tests run", c, kept)
		}
	}
}

type skipCounter struct {
	testing.TB
	name string
	kept *int
}

func (s *skipCounter) Name() string         { return s.name }
func (s *skipCounter) Skipf(string, ...any) { *s.kept-- }
