package program

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// DropFrozen returns the tensors of a whole model without those that the program makes itself:
// further names of tensors, extra states of layers, and constants that have their first values. A
// tensor that comes only under an alias gets its first name.
func (d *Description) DropFrozen(model []checkpoints.RawTensor) []checkpoints.RawTensor {
	model, given := slices.Clone(model), map[string]bool{}
	names := d.listNames()
	for i, t := range model {
		model[i].Name = names.Find(t.Name)
		given[model[i].Name] = true
	}
	for i, t := range model {
		if name, isAlias := d.Aliases[t.Name]; isAlias && !given[name] {
			model[i].Name, given[name] = name, true
		}
	}
	return slices.DeleteFunc(model, func(t checkpoints.RawTensor) bool {
		isExtra := slices.ContainsFunc(d.Outline.Extra, func(x checkpoints.RawTensor) bool { return x.Name == t.Name })
		if _, isAlias := d.Aliases[t.Name]; isAlias || isExtra {
			return true
		}
		i := slices.IndexFunc(d.Constants, func(c checkpoints.Constant) bool { return c.Name == t.Name })
		if i < 0 {
			return false
		}
		c, sum := d.Constants[i], sha256.Sum256(t.Data)
		return c.Type == t.Type && slices.Equal(c.Shape, t.Shape) && c.SHA256 == hex.EncodeToString(sum[:])
	})
}

// listNames returns all names under which the program's model has a tensor.
func (d *Description) listNames() training.TensorNames {
	names := training.TensorNames{}
	for _, t := range d.Tensors {
		names.Add(t.Name)
	}
	for _, c := range slices.Concat(d.Constants, d.Model) {
		names.Add(c.Name)
	}
	for _, t := range d.Outline.Extra {
		names.Add(t.Name)
	}
	for _, alias := range slices.Sorted(maps.Keys(d.Aliases)) {
		names.Add(alias)
	}
	return names
}

// FitTables returns the tensors of the program, in which each table that has more rows than in some
// weights ends with those of the weights. The notes name both sizes.
func (d *Description) FitTables(tensors []training.Tensor, weights []checkpoints.Tensor) (_ []training.Tensor, notes []string) {
	tensors = slices.Clone(tensors)
	names := d.listNames()
	for i, t := range tensors {
		at := slices.IndexFunc(weights, func(w checkpoints.Tensor) bool { return names.Find(w.Name) == t.Name })
		if at >= 0 && slices.Contains(d.Embeddings, t.Name) && training.HasMoreRows(t.Shape, weights[at].Shape) {
			tensors[i].Shape = weights[at].Shape
			notes = append(notes, training.DescribeGrowth(t.Name, weights[at].Shape, t.Shape))
		}
	}
	return tensors, notes
}

// MatchWeights returns a state at step 0 for a program with its own optimizer. The weights must
// have each trained parameter, and no tensor that the model lacks. A table may have further rows
// in the model, which keep their first values, and with moreRows any tensor may.
func (d *Description) MatchWeights(weights []checkpoints.RawTensor, moreRows bool) (*checkpoints.OwnState, error) {
	weights = d.DropFrozen(weights)
	given := map[string]bool{}
	for _, t := range weights {
		given[t.Name] = true
		i := slices.IndexFunc(d.Model, func(c checkpoints.Constant) bool { return c.Name == t.Name })
		if i < 0 {
			return nil, fmt.Errorf("the job has no tensor %q; want weights of the same network", t.Name)
		}
		m := d.Model[i]
		grown := (moreRows || slices.Contains(d.Embeddings, t.Name)) && training.HasMoreRows(m.Shape, t.Shape)
		if m.Type != t.Type || !slices.Equal(m.Shape, t.Shape) && !grown {
			return nil, fmt.Errorf("its tensor %q is %s %v, the job's is %s %v; want weights of the same network",
				t.Name, t.Type, t.Shape, m.Type, m.Shape)
		}
	}
	for _, t := range d.Tensors {
		if !given[t.Name] && !slices.ContainsFunc(d.Constants, func(c checkpoints.Constant) bool { return c.Name == t.Name }) {
			return nil, fmt.Errorf("it has no tensor %q; want weights of the same network", t.Name)
		}
	}
	return &checkpoints.OwnState{Model: weights}, nil
}
