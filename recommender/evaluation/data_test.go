package evaluation

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func open(t *testing.T, dir string) *dataset.Dataset {
	t.Helper()
	d, err := dataset.OpenAll(t.Context(), dataset.Dir(dir), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	return d
}

func newSyntheticDataset(t *testing.T, o synth.Options) *dataset.Dataset {
	t.Helper()
	dir := t.TempDir()
	if _, err := synth.Write(dir, o); err != nil {
		t.Fatal(err)
	}
	return open(t, dir)
}

// action is an action of a hand-made data set. Its time is in days after the cut.
type action struct {
	item int32
	day  float64
	kind int32 // 0 buy, 1 view; a view is no positive
}

const toyCut = 1_700_000_000_000

// newToyDataset returns a hand-made data set in which no user or almost all users are held out.
func newToyDataset(t *testing.T, items int, heldout float64, users ...[]action) *dataset.Dataset {
	t.Helper()
	dir := t.TempDir()
	meta := dataset.Meta{
		Name: "toy", CutMS: toyCut, EvalDays: 14, Holdout: heldout,
		Types: []string{"buy", "view"}, Positive: []bool{true, false}, Source: []string{"toy"},
	}
	w, err := dataset.NewWriter(dir, meta)
	if err != nil {
		t.Fatal(err)
	}
	v := dataset.Vectors{Rows: items, Cols: 1, Data: make([]float32, items)}
	for i := range items {
		v.Data[i] = 1
		check(t, w.Item(string(rune('a'+i)), "", ""))
	}
	ids := strings.Fields("a Z h y c q d p f b x g e") // in the order of the data set
	if len(users) > len(ids) {
		for u := len(ids); u < len(users); u++ {
			ids = append(ids, "u"+strconv.Itoa(u))
		}
		slices.SortFunc(ids, meta.CompareUsers)
	}
	for u, actions := range users {
		s := dataset.Sequence{ID: ids[u]}
		for _, a := range actions {
			s.Item, s.Action = append(s.Item, a.item), append(s.Action, a.kind)
			s.TimeMS = append(s.TimeMS, toyCut+int64(a.day*dayMS))
		}
		check(t, w.User(s))
	}
	check(t, w.Vectors(v, "toy"))
	if _, err := w.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	return open(t, dir)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// tableScorer reads the scores of each row from a table.
type tableScorer [][]float64

func (s tableScorer) scoreItems(first int, dst [][]float64) {
	for j := range dst {
		copy(dst[j], s[first+j])
	}
}

// evaluateScorer returns the figures of a scorer.
func evaluateScorer(t *testing.T, p *population, s tableScorer, threads int) Result {
	t.Helper()
	r, err := rankCatalogue(t.Context(), p, scorer(s.scoreItems), threads)
	check(t, err)
	return p.summarizeRanking(r)
}
