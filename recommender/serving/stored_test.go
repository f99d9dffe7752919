package serving

import (
	"errors"
	"math"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// What a server reads of a generation scores like what was written.
func TestStoredItemsAndTerms(t *testing.T) {
	d, out := newSmallDataset(t), mem.New()
	o, meta := newUntrainedOptions(t, d, out), d.Meta()
	known, err := scoring.NewCatalogue(d, o.AsOfMS)
	check(t, err)
	o.Terms, o.Catalogue = &scoring.Terms{Next: 1, Related: 2, Trend: 3}, known
	id := mustRun(t, o).Identity
	m, err := FindGeneration(t.Context(), out, id)
	check(t, err)
	items, err := m.ReadItems(t.Context(), out)
	check(t, err)
	if !slices.EqualFunc(items, newReference(t, o, o.AsOfMS).items, func(a, b float32) bool { return max(a-b, b-a) < 1e-3 }) {
		t.Error("the items differ")
	}
	read, err := m.ReadCatalogue(t.Context(), out, &meta)
	check(t, err)
	for u := range d.Users() {
		q, got, want := d.User(u), make([]float64, meta.Items), make([]float64, meta.Items)
		read.Predict(&q, o.AsOfMS).AddTerms(got, m.Terms)
		known.Predict(&q, o.AsOfMS).AddTerms(want, o.Terms)
		if !slices.EqualFunc(got, want, func(a, b float64) bool { return math.Abs(a-b) < 1e-5 }) {
			t.Fatalf("user %d: %v, want %v", u, got, want)
		}
	}
	others := []Identity{id, id, id, id}
	others[0].State, others[1].Data, others[2].AsOfMS, others[3].AsOfMS = "other", "other", id.AsOfMS+1, id.AsOfMS-1
	for _, other := range others {
		if _, err := FindGeneration(t.Context(), out, other); err == nil {
			t.Errorf("found for %+v", other)
		}
	}
	file := out.Bytes(m.Generation + "/" + itemsMatrix)
	file[len(file)-1]++
	out.Set(m.Generation+"/"+itemsMatrix, file)
	if _, err := m.ReadItems(t.Context(), out); !errors.Is(err, checkpoints.ErrCorrupt) {
		t.Errorf("a damaged file: %v", err)
	}
}
