package program

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
)

// counting makes vectors that a test can compute from the histories.
const counting = `
import numpy as np

def dataset(config, sequences):
    assert sequences[-1].times[0] <= sequences[-1].times[-1]
    return [np.float32(len(s.items)) for s in sequences]

def init(config):
    return {"scale": np.ones(2, np.float32), "bias": np.zeros(config["items"], np.float32)}

def gradient(params, batch):
    return batch.sum(), {name: np.full_like(value, batch.sum()) for name, value in params.items()}

def users(params, histories):
    return np.array([[len(h.items), h.items.sum() + h.actions.sum()] for h in histories]) * params["scale"]

def items(params, index):
    return np.stack([index, 0 * index + 1], axis=1)
`

func openData(t *testing.T, seed uint64) *dataset.Dataset {
	t.Helper()
	dir := t.TempDir()
	if _, err := synth.Write(dir, synth.Options{Users: 40, Items: 20, Dim: 8, Seed: seed}); err != nil {
		t.Fatal(err)
	}
	source, err := file.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(source.Close)
	data, err := dataset.OpenAll(t.Context(), source, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { data.Close() })
	return data
}

// openCounting opens the program, and an embedder whose parameter scale is {1, 2}.
func openCounting(t *testing.T, data *dataset.Dataset) (*Program, *Embedder) {
	t.Helper()
	o := optionsFor(pythontest.NumPy(t), counting)
	o.Data = data
	p := open(t, o)
	items := data.Meta().Items
	params := []checkpoints.Tensor{{Name: "scale", Shape: []int{2}, Data: []float32{1, 2}}, {Name: "bias", Shape: []int{items}, Data: make([]float32, items)}}
	if _, err := p.NewEmbedder(t.Context(), params[:1]); err == nil || !strings.Contains(err.Error(), "1 tensors; the program's network has 2") {
		t.Errorf("parameters of another network: %v", err)
	}
	e, err := p.NewEmbedder(t.Context(), params)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { e.Close() })
	return p, e
}

func TestProgramOnData(t *testing.T) {
	data := openData(t, 1)
	p, e := openCounting(t, data)
	m, trained := data.Meta(), 0
	for u := m.HeldoutUsers; u < m.Users; u++ {
		if q := data.User(u); len(q.TimeMS) > 1 && q.TimeMS[1] <= m.CutMS {
			trained++
		}
	}
	if p.Examples != trained || !p.Embeds {
		t.Errorf("%d examples, embeds %t; want %d and true", p.Examples, p.Embeds, trained)
	}
	var batch dataset.Batch
	// The second user has no actions.
	users, ends := []int32{0, 1, 2}, []int64{m.CutMS, m.FirstMS - 1, m.LastMS}
	if err := data.Windows(&batch, math.MaxInt32, users, ends); err != nil {
		t.Fatal(err)
	}
	got := make([]float32, 6)
	if err := e.Users(&batch, got); err != nil {
		t.Fatal(err)
	}
	for k, u := range users {
		var count, sum float64
		for i, item := range data.User(int(u)).Item {
			if q := data.User(int(u)); q.TimeMS[i] <= ends[k] {
				count, sum = count+1, sum+float64(item)+float64(q.Action[i])
			}
		}
		checkUnit(t, got[2*k:2*k+2], count, 2*sum)
	}
	items := make([]float32, 2*m.Items)
	if err := e.Items(t.Context(), items); err != nil {
		t.Fatal(err)
	}
	for i := range m.Items {
		checkUnit(t, items[2*i:2*i+2], float64(i), 1)
	}
}

// checkUnit compares a vector with {x, y}, scaled to unit length.
func checkUnit(t *testing.T, got []float32, x, y float64) {
	t.Helper()
	length := max(math.Hypot(x, y), 1e-9)
	if want := []float32{float32(x / length), float32(y / length)}; !slices.EqualFunc(got, want, func(a, b float32) bool { return math.Abs(float64(a-b)) < 1e-6 }) {
		t.Errorf("vector %v, want %v", got, want)
	}
}

// TestDataDecidesFingerprint: a worker with another data set is refused, even if the examples that
// the program makes of it are the same.
func TestDataDecidesFingerprint(t *testing.T) {
	o := optionsFor(pythontest.NumPy(t), strings.Replace(regression, "def dataset(config):", "def dataset(config, sequences):", 1))
	var found []string
	for _, seed := range []uint64{1, 1, 2} {
		o.Data = openData(t, seed)
		found = append(found, open(t, o).Fingerprint)
	}
	if found[0] != found[1] || found[0] == found[2] {
		t.Errorf("digests %s; want the second data set, a copy of the first, to have the same, and the third another one", found)
	}
	o.Data = nil
	if _, err := Open(t.Context(), o); err == nil || !strings.Contains(err.Error(), "dataset() missing 1 required positional argument: 'sequences'") {
		t.Errorf("without what.data: %v", err)
	}
}
