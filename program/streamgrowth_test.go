package program

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

const growingParts = `
import dataclasses, datetime, numpy, os
DAY, FILES = %d, [os.__file__, datetime.__file__, numpy.__file__]
Query = dataclasses.make_dataclass("Query", ["region", "last"], frozen=True)
def dataset(config): return [%s]
def read(p): return numpy.arange(20 * (%s), dtype="f")
def init(config): return {"w": numpy.zeros(1, "f")}
def gradient(params, batch): return 1.0, {"w": batch.sum(keepdims=True)}
`

// TestForkTrainsGrownParts: the rows decide whether a changed part is new, and not its form.
// Only a part that has grown needs a waiver.
func TestForkTrainsGrownParts(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.NumPy(t))
	const grown, same, unknown = "trains rows again", "found no new rows", "cannot count"
	for _, c := range []struct{ parts, rows, trained, note string }{
		{`(r, DAY) for r in "ab"`, `p[1]`, "[0 1]", grown},
		{`(r, DAY) for r in "ab"`, `1`, "[]", same},
		{`(r, DAY) for r in range(DAY + 1)`, `p[1]`, "[0 1 2]", grown},
		{`(r, {"rate": DAY / 8, "more": []}) for r in range(DAY + 1)`, `1 + len(p[1]["more"])`, "[2]", same},
		{`("db/eu", {"last": DAY})`, `p[1]["last"]`, "[0]", grown},
		{`(f, {"last": DAY}) for f in FILES`, `p[1]["last"] if p[0] == FILES[2] else 1`, "[2]", grown},
		{`(f, {"rate": DAY}) for f in FILES`, `1`, "[]", same},
		{`{"file": FILES[0], "last": "x" * DAY}`, `len(p["last"])`, "[0]", grown},
		{`Query(r, datetime.date(2024, 1, DAY)) for r in "ab"`, `p.last.day`, "[0 1]", grown},
		{`(r, [*range(DAY)], range(DAY)) for r in "ab"`, `len(p[1])`, "[0 1]", grown},
		{`(r, DAY) for r in "ab"`, `{DAY: 1}[p[1]]`, "[]", unknown},
	} {
		open := func(day int, origin *Origin) *Program {
			o := s.stepOptions(fmt.Sprintf(growingParts, day, c.parts, c.rows), true)
			o.What.Program.Stream, o.What.Program.ShuffleBlock, o.What.Epochs, o.Origin = true, 5, 1, origin
			o.Advise = origin != nil
			p, err := s.open(t, o)
			noError(t, err)
			return p
		}
		store, err := file.Open(t.TempDir())
		noError(t, err)
		first := open(1, nil)
		w := first.options.What
		noError(t, first.stream.record.Create(t.Context(), store, w.Digest()))
		ends := slices.Repeat([]checkpoints.Position{checkpoints.EndPosition(1)}, w.Shards)
		fork := open(2, &Origin{What: w, Positions: ends, Store: store, Fork: true})
		found := objection.List(fork.CheckObjections())
		if isRaised := slices.ContainsFunc(found, func(o objection.Objection) bool { return o.Name == "repeated-rows" }); isRaised != (c.note == grown) {
			t.Errorf("%s with %s: objections %v", c.parts, c.rows, found)
		}
		fork.options.What.Program.Waive = "repeated-rows"
		noError(t, fork.CheckObjections())
		if notes := strings.Join(fork.Notes, "\n"); fmt.Sprint(fork.stream.places) != c.trained || !strings.Contains(notes, c.note) {
			t.Errorf("%s with %s: the fork trains %v, want %s and %q\n%s", c.parts, c.rows, fork.stream.places, c.trained, c.note, notes)
		}
		store.Close()
	}
}
