package engine

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// fork needs no more than load: a built-in optimizer keeps no settings in its state.
func (s *deviceState) fork(f training.Fork) error { return s.load(f.State) }

// matchFork finds the model's tensors by name. A tensor that the source kept frozen gets moments of
// 0.
func (s *deviceState) matchFork(ctx context.Context, f training.Fork) (_ *checkpoints.State, notes []string, err error) {
	if f.State.Own != nil {
		return nil, nil, refuseOptimizer(f.State, s.settings.Name)
	}
	old, st := f.State, *f.State
	var constants []checkpoints.Constant
	if s.model.Frozen != nil {
		constants = s.model.Frozen.Constants
	}
	names := training.TensorNames{}
	for _, t := range s.namedTensors(nil) {
		names.Add(t.Name)
	}
	var changed, thawed []string
	for _, c := range constants {
		if slices.ContainsFunc(old.Params, func(t checkpoints.Tensor) bool { return training.IsSameTensor(t.Name, c.Name) }) {
			return nil, nil, refuseFork("the source has trained %q, which model returns frozen, and a built-in optimizer "+
				"keeps no value of a frozen tensor; want lr: 0 for it in what.optimizer.groups", c.Name)
		}
		if was, found := findConstant(old.Frozen, c.Name); found && was.SHA256 != c.SHA256 {
			changed = append(changed, c.Name)
		}
	}
	if len(changed) > 0 && f.Reseeded {
		return nil, nil, refuseFork("the frozen tensor %q has another value than in the source; want the source's what.seed", changed[0])
	}
	places := map[string]int{}
	for i, t := range old.Params {
		places[names.Find(t.Name)] = i
	}
	st.Params, st.Moment1, st.Moment2 = nil, nil, nil
	var first []checkpoints.Tensor // the job's own first parameters, once a table needs them
	for at, t := range s.namedTensors(nil) {
		param, m1, m2 := t, t, t
		if i, found := places[t.Name]; found {
			param, m1, m2 = old.Params[i], old.Moment1[i], old.Moment2[i]
			param.Name, m1.Name, m2.Name = t.Name, t.Name, t.Name
			delete(places, t.Name)
		} else if param, err = readThawed(ctx, old.Frozen, t); err != nil {
			return nil, nil, err
		} else {
			m1.Data = make([]float32, len(param.Data))
			m2.Data, thawed = m1.Data, append(thawed, t.Name)
		}
		if slices.Contains(s.model.Growing, t.Name) && training.HasMoreRows(t.Shape, param.Shape) {
			if first == nil {
				flat := make([]float32, s.size)
				if err := s.source.Init(flat); err != nil {
					return nil, nil, err
				}
				first = s.namedTensors(flat)
			}
			notes = append(notes, training.DescribeGrowth(t.Name, param.Shape, t.Shape))
			t.Data = first[at].Data
			param, m1, m2 = addRows(param, t, true), addRows(m1, t, false), addRows(m2, t, false)
		}
		if !slices.Equal(param.Shape, t.Shape) {
			return nil, nil, refuseModel("the source has %q as %v, and the model as %v; want the model of the source", t.Name, param.Shape, t.Shape)
		}
		st.Params, st.Moment1, st.Moment2 = append(st.Params, param), append(st.Moment1, m1), append(st.Moment2, m2)
	}
	for _, t := range old.Params {
		if _, isLeft := places[t.Name]; isLeft {
			return nil, nil, refuseModel("the source has trained %q, which the model lacks; want the model of the source", t.Name)
		}
	}
	if len(changed) > 0 {
		notes = append(notes, "the fork takes the new values of "+listSome(changed)+", which training has never changed")
	}
	if len(thawed) > 0 {
		notes = append(notes, "the fork trains "+listSome(thawed)+", unlike its source")
	}
	return &st, notes, nil
}

// addRows returns a tensor with the further rows of a table: with their values, or with zeros.
func addRows(old, table checkpoints.Tensor, withValues bool) checkpoints.Tensor {
	data := make([]float32, len(table.Data))
	if n := copy(data, old.Data); withValues {
		copy(data[n:], table.Data[n:])
	}
	return checkpoints.Tensor{Name: old.Name, Shape: table.Shape, Data: data}
}

func findConstant(f *checkpoints.Frozen, name string) (checkpoints.Constant, bool) {
	if f != nil {
		if i := slices.IndexFunc(f.Constants, func(c checkpoints.Constant) bool { return training.IsSameTensor(c.Name, name) }); i >= 0 {
			return f.Constants[i], true
		}
	}
	return checkpoints.Constant{}, false
}

// readThawed returns the value that a source has for a tensor which it did not train. The count of
// a batch normalization is an integer there.
func readThawed(ctx context.Context, f *checkpoints.Frozen, t checkpoints.Tensor) (checkpoints.Tensor, error) {
	c, found := findConstant(f, t.Name)
	if !found || c.Type != safetensors.F32 && c.Type != safetensors.I64 {
		return t, refuseModel("the source has no float32 tensor %q; want the model of the source", t.Name)
	}
	raw, err := f.Source.Read(ctx, []checkpoints.Constant{c})
	if err != nil {
		return t, err
	}
	t.Shape = c.Shape
	for b := range slices.Chunk(raw[0].Data, c.Type.Size()) {
		if c.Type == safetensors.F32 {
			t.Data = append(t.Data, math.Float32frombits(binary.LittleEndian.Uint32(b)))
		} else {
			t.Data = append(t.Data, float32(int64(binary.LittleEndian.Uint64(b))))
		}
	}
	return t, nil
}

// refuseFork refuses a source whose weights fit the model.
func refuseFork(format string, args ...any) error {
	return refuseModel(format+", or --start-from for the weights alone", args...)
}

// refuseModel refuses a source whose weights do not fit, and which --start-from refuses too.
func refuseModel(format string, args ...any) error {
	return &training.JobError{Err: fmt.Errorf("--fork: "+format, args...)}
}

// listSome joins the first names, and counts the others.
func listSome(names []string) string {
	const named = 4
	if len(names) <= named {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:named], ", "), len(names)-named)
}
