package program

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// sparseOptions returns the options of testdata/tables.py with further text.
func (s *studio) sparseOptions(t *testing.T, more string) Options {
	o := s.recipeOptions(readProgram(t, "base", "tables") + more)
	o.What.Program.Sparse = true
	return o
}

// oneTable is a model of 16 MB that has nothing but a table. Its slices take 4 steps.
const oneTable = `
def model(config):
    torch.manual_seed(0)
    return nn.Embedding(1 << 20, 4, sparse=True)

def loss(model, batch, step):
    return model(batch).square().sum()

def optimizer(model, config):
    return [torch.optim.SGD(model.parameters(), lr=0.01)]

del update
`

// withLoss returns the text of oneTable with lines before its loss is returned, from step 5 on.
func withLoss(lines string) string {
	return oneTable + `
def loss(model, batch, step):
    total = model(batch).square().sum()
    if step >= 5:
        ` + lines + `
    return total
`
}

func TestTables(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.Torch(t))
	t.Run("as in PyTorch", func(t *testing.T) {
		tr := trainFourWays(t, s, s.sparseOptions(t, ""))
		if got := tr.evaluate(t); !(got["distance"] < 1e-4 && got["moved"] > 0.005) {
			t.Errorf("%v; want the result of an ordinary loop", got)
		}
		if summed := tr.source.keeper.kept.Spans; len(summed) != 1 || summed[0].Hi != 256 {
			t.Errorf("the ring sums the elements %v; want one block for the dense layer", summed)
		}
	})
	t.Run("bytes", func(t *testing.T) {
		sent := map[string]int64{}
		for _, rows := range []string{"1 << 9", "1 << 20"} {
			p, err := s.open(t, s.sparseOptions(t, strings.Replace(oneTable, "1 << 20", rows, 1)))
			noError(t, err)
			g := newGang(t, p, 2)
			noError(t, errors.Join(g.trainTo(t, 1)...))
			sent[rows] = g[0].sent.Load()
		}
		if t.Logf("bytes in a step, by rows of the table: %v", sent); sent["1 << 9"] != sent["1 << 20"] {
			t.Error("want as many for both tables")
		}
	})
	t.Run("flips", func(t *testing.T) {
		// The row 31 has a gradient in each step. The last row has none, and is in the fourth
		// slice.
		for row, step := range map[int64]int{31: 1, 1<<20 - 1: 3} {
			p, err := s.open(t, s.sparseOptions(t, oneTable))
			noError(t, err)
			g := newGang(t, p, 2)
			noError(t, errors.Join(g.trainTo(t, 1)...))
			if g[0].Digest() != g[1].Digest() {
				t.Error("digests differ before the flip")
			}
			low, memory := make([]byte, 1), g[1].source.keeper.memory
			_, err = memory.ReadAt(low, 16*row)
			noError(t, err)
			_, err = memory.WriteAt([]byte{low[0] ^ 1}, 16*row)
			noError(t, err)
			if g[0].Digest() == g[1].Digest() {
				t.Errorf("flip in row %d: members that leave report one digest", row)
			}
			for r, err := range g.trainTo(t, 8) {
				if at := int(g[r].StateStep()); !errors.Is(err, errStatesDiffer) || at != step {
					t.Errorf("flip in row %d: rank %d ends at step %d with %v; want a difference at %d", row, r, at, err, step)
				}
			}
		}
	})
	t.Run("bad input", func(t *testing.T) {
		for _, c := range []struct{ text, want string }{
			{withLoss("total = model(batch + (1 << 20)).sum()"), "in loss: IndexError: index out of range"},
			{withLoss("total = total + (model(batch[:1, 0]) * 0).sqrt().sum()"), "NaN or infinity in the gradient of weight, first in row"},
			{withLoss("total = total + model.weight.sum()"), "loss gives the table weight a dense gradient"},
			{withLoss("total = model(batch[:0]).sum()"), "no error"},
			{withLoss("total = model(torch.arange(1 << (20 if step == 5 else 1))).square().sum()"), "no error"},
			{withLoss("model.weight.detach()[9000] += 1"), "loss changes parameters, first weight"},
			{withLoss("total = model.weight.gather(0, batch, sparse_grad=True).sum()"), "sparse in 2 dimensions"},
			{withLoss(`rows = torch.sparse_coo_tensor([[1 << 20]], torch.ones(1, 4), model.weight.shape)
        total.register_hook(lambda _: setattr(model.weight, "grad", rows))`), "gradient in row 1048576; want 0 to 1048575"},
			{oneTable + "def update(model, parts):\n    model.weight.data[31] = torch.nan\n", "update writes NaN or infinity to the table weight"},
			{oneTable + "def update(model, parts):\n    model.weight.data[9000] = torch.nan\n", "update writes NaN or infinity to the table weight"},
			{"def optimizer(model, config):\n    return [torch.optim.SGD(model.top.parameters(), lr=0.1)]\n", "optimizer leaves out users.weight"},
			{"def gradient(params, batch): ...\ndef init(config): ...\n", "want a PyTorch program with model and loss"},
		} {
			for _, device := range []string{"", standIn} {
				o := s.sparseOptions(t, c.text)
				if o.Device, o.What.Steps = device, 7; device != "" && !strings.Contains(c.want, "loss ") {
					continue
				}
				if got := s.findError(t, o); !strings.Contains(got, c.want) {
					t.Errorf("device %q: %s\nwant %s", device, got, c.want)
				}
			}
		}
	})
	t.Run("without the field", func(t *testing.T) {
		o := s.sparseOptions(t, "")
		o.What.Program.Sparse, o.Advise = false, true
		p, err := s.open(t, o)
		noError(t, err)
		if notes := strings.Join(p.Notes, "\n"); strings.Count(notes, "set what.program.sparse") != 1 {
			t.Errorf("notes %q; want one that names the field", notes)
		}
		if _, err := newTrainer(t, p, 1).trainTo(t, 1); err == nil || !strings.Contains(err.Error(), "want what.program.sparse: true") {
			t.Errorf("SparseAdam ends with %v; want the field", err)
		}
	})
}

// TestFirstValuesOfTablesReturn: a job that begins again gets the values that were released.
func TestFirstValuesOfTablesReturn(t *testing.T) {
	slowtest.Mark(t)
	s := studio{python: pythontest.Torch(t)}
	o := s.sparseOptions(t, oneTable)
	o.What.Steps = 2
	tr := newTrainer(t, open(t, o), 1)
	want := tr.finish(t).Digest()
	if !tr.source.program.lacksTables {
		t.Error("the first values stay in memory")
	}
	tr.DropState()
	if got := tr.finish(t).Digest(); got != want {
		t.Errorf("digest %s the second time, before %s", got, want)
	}
}
