package parts

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func listNames(names ...string) *Listing {
	return &Listing{Names: names, Sizes: slices.Repeat([]int64{9}, len(names)), Inside: make([]string, len(names))}
}

func listTrained(names ...string) []Part {
	list := listNames(names...).selectAll()
	for i := range list {
		list[i].Passes = 1
	}
	return list
}

// TestProposeRenames: a part keeps its record if only what all parts share has changed.
func TestProposeRenames(t *testing.T) {
	for _, c := range []struct{ known, listed, want string }{
		{`("d/a", (key="old"))|("d/b", (key="old"))`, `("d/0", (key="****"))|("d/b", (key="****"))`, "[{1 1 true}]"},
		{`("d/a", (rows=1))`, `("d/a", (rows=2, more="x, y"))|("d/b", (rows=2, more="x, y"))`, "[{0 0 false}]"},
		{`("d/a", 0, 7)|("d/a", 1, 7)`, `("d/a", 1, 8)|("d/a", 2, 8)`, "[{1 0 false}]"},
		{`("d/a", 0)|("d/a", 1)`, `("d/a", 2)`, "[]"},
		{`("d/a", 1)`, `("d/b", 1)`, "[]"},
		{`1`, `2`, "[]"},
		{`("d/a`, `((("`, "[]"},
	} {
		got := listNames(strings.Split(c.listed, "|")...).ProposeRenames(listTrained(strings.Split(c.known, "|")...))
		if fmt.Sprint(got) != c.want {
			t.Errorf("from %s to %s: %v, want %s", c.known, c.listed, got, c.want)
		}
	}
}

// TestForkNamesFilesThatItRepeats: files that come in other parts than before get a note.
func TestForkNamesFilesThatItRepeats(t *testing.T) {
	for _, c := range []struct {
		known, listed string
		isNoted       bool
	}{
		{`("d/a", "d/b")|("d/c")`, `("d/a", "d/b")|("d/c", "d/d")`, true},
		{`d/1/a|d/1/b`, `d/1|d/2`, true},
		{`d/1/`, `d/1/a|d/2/a`, true},
		{`d/1/a`, `d/11|d/2`, false},
		{`("x/d", "x/d/1/a")`, `("x/d", "x/d/2/a")`, false},
		{`d/a|d/b`, `("d/a", 0)|("d/b", 0)`, true},
		{`("d/a", "d/words")|("d/b", "d/words")`, `("d/c", "d/words")|("d/d", "d/words")`, false},
		{`("d/a", 0)`, `("d/a", 0)|("d/a", 1)`, false},
	} {
		in, err := Inherit(listNames(strings.Split(c.listed, "|")...), listTrained(strings.Split(c.known, "|")...), 1, nil)
		if notes := strings.Join(in.Notes, "\n"); err != nil || strings.Contains(notes, "may train rows again") != c.isNoted {
			t.Errorf("from %s to %s: %v\n%s", c.known, c.listed, err, notes)
		}
	}
}

// TestLateFileIsNotedEachDay: the record keeps what the folder had when it was trained.
func TestLateFileIsNotedEachDay(t *testing.T) {
	l, known := listNames("d/1"), listTrained("d/1")
	l.Inside[0], known[0].Inside = "2 files", "1 file"
	for range 2 {
		in, err := Inherit(l, known, 1, nil)
		if notes := strings.Join(in.Notes, "\n"); err != nil || !strings.Contains(notes, "it has 2 files, and had 1 file") {
			t.Fatalf("%v\n%s", err, notes)
		}
		known = in.Trained
	}
}

func TestEstimateFill(t *testing.T) {
	for want, sizes := range map[float64][]int64{1: {5, 5, 5, 5}, 0.25: {5}, 0.5: {10, 2, 4, 4}, 0.625: {NoFile, 1, 1, 1, 1}} {
		list := make([]Part, len(sizes))
		for i, size := range sizes {
			list[i].Size = size
		}
		if got := (Order{Shards: 4, Epochs: 1}).EstimateFill(list); got != want {
			t.Errorf("parts of %v bytes fill %g of a batch, want %g", sizes, got, want)
		}
	}
}
