package program

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/training"
)

const growingTable = `
import torch

def dataset(config):
    return list(range(6)) * 2

def model(config):
    table = torch.nn.Embedding(config["rows"], 2, sparse=config["sparse"])
    torch.nn.init.constant_(table.weight, config["rows"])
    return table

def loss(model, batch):
    return model(batch).square().sum()

def optimizer(model, config):
    return torch.optim.SGD(model.parameters(), lr=0.01, momentum=0.9)
`

// TestTablesGrow: with each kind of optimizer, a fork keeps the old rows and their state, and a new
// row has its first value. Weights for a start fit in the same way.
func TestTablesGrow(t *testing.T) {
	slowtest.Mark(t)
	s := newStudio(t, pythontest.Torch(t))
	for _, kind := range []string{"built-in", "dense", "sparse"} {
		open := func(rows string) (*Program, *trainer) {
			o := s.recipeOptions(growingTable)
			w := &o.What
			w.Program.Sparse, w.Program.Config = kind == "sparse", job.Values(`{"rows":`+rows+`,"sparse":false}`)
			if kind == "sparse" {
				w.Program.Config = job.Values(`{"rows":` + rows + `,"sparse":true}`)
			}
			if kind == "built-in" {
				w.Optimizer = job.Optimizer{Name: job.SGD, LR: .01, Momentum: .9, Schedule: "constant"}
			}
			p, err := s.open(t, o)
			noError(t, err)
			return p, newTrainer(t, p, 1)
		}
		_, tr := open("8")
		_, err := tr.trainTo(t, 3)
		noError(t, err)
		source, err := tr.Snapshot(nil)
		noError(t, err)
		want := tr.finish(t).ModelTensors()[0].Data

		p, tr := open("11")
		_, err = tr.ForkState(t.Context(), training.Fork{State: source})
		noError(t, err)
		eleven := []byte{0, 0, 0x30, 0x41}
		if got := tr.finish(t).ModelTensors()[0].Data; !slices.Equal(got, append(slices.Clone(want), slices.Repeat(eleven, 6)...)) {
			t.Errorf("%s: the table is\n%x, and without growth\n%x", kind, got, want)
		}
		old := []checkpoints.Tensor{{Name: "weight", Shape: []int{8, 2}}}
		if fitted, notes := p.FitTables(p.ModelTensors(), old); fitted[0].Len() != 16 || len(notes) != 1 {
			t.Errorf("%s: a start has the tensors %v, and the notes %q", kind, fitted, notes)
		}
		if _, err := p.MatchWeights(source.ModelTensors(), false); err != nil && kind != "built-in" {
			t.Errorf("%s: a start: %v", kind, err)
		}

		_, tr = open("7")
		if _, err = tr.ForkState(t.Context(), training.Fork{State: source}); err == nil || !strings.Contains(err.Error(), "weight") {
			t.Errorf("%s: a table that shrinks: %v", kind, err)
		}
	}
}
