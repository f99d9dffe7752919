package model

import (
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
)

// chain returns a shard in which every token has one positive. The negatives are all different, and
// no positive is among them.
func chain(m *Model, lengths ...int) *dataset.Batch {
	b := &dataset.Batch{Step: 3, Shard: 5, Offset: []int32{0}, PosOffset: []int32{0}, OwnOffset: []int32{0}}
	half := m.sizes.items / 2
	for u, n := range lengths {
		b.User = append(b.User, int32(u))
		for i := range n {
			now := int64(1_700_000_000_000 + i*hourMS)
			b.Item, b.Action, b.TimeMS = append(b.Item, int32((3*u+5*i)%m.sizes.items)), append(b.Action, 0), append(b.TimeMS, now)
			b.PosItem, b.PosTimeMS = append(b.PosItem, int32((u+i)%half)), append(b.PosTimeMS, now+1)
		}
		own := slices.Clone(b.PosItem[b.PosOffset[u]:])
		slices.Sort(own)
		b.OwnItem = append(b.OwnItem, slices.Compact(own)...)
		b.Offset, b.PosOffset, b.OwnOffset = append(b.Offset, int32(len(b.Item))), append(b.PosOffset, int32(len(b.PosItem))), append(b.OwnOffset, int32(len(b.OwnItem)))
	}
	for i := half; i < m.sizes.items; i++ {
		b.Negative = append(b.Negative, int32(i))
	}
	return b
}

// TestEncoded: with the encoded tokens and the embedded items of an ordinary model, NewEncoded
// gives the same loss and gradient, bit for bit.
func TestEncoded(t *testing.T) {
	w, meta := tinyWhat(), tinyMeta()
	w.Model.Drop.Action, w.Model.Drop.Absolute, w.Model.Drop.Relative, w.Model.Drop.Gap = true, true, true, true
	meta.Surfaces, meta.Durations = nil, false
	w.Loss.Objective, w.Loss.LogQ, w.Model.Dropout = objectiveSASRec, logQOff, .25
	s := newSetup(t, w, meta)
	batch := chain(s.m, 5, 1, 6)
	grad, want := s.gradient(t, batch)

	m := NewEncoded(w, meta.VectorDim)
	e := &setup{m: m}
	for _, tensor := range m.Tensors() {
		e.params = append(e.params, part(s.m, s.params, tensor.Name)...)
	}
	e.open(t)
	shard := &EncodedShard{
		Step: 3, Shard: 5, Lengths: []int{5, 1, 6}, Tokens: s.run.act.tokens,
		Items: s.run.act.items.unit, Pool: s.run.lossInput.candidates.pool, Positive: s.run.lossInput.candidates.target,
	}
	for range 2 { // the second time with reused memory
		params, to := e.upload(t, "params", e.params), e.upload(t, "grad", make([]float32, m.Size()))
		got, err := e.run.EncodedGradient(t.Context(), params, to, shard, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got != want {
			t.Errorf("result %+v, want %+v", got, want)
		}
		all := e.download(t, to)
		for _, tensor := range m.Tensors() {
			if !slices.Equal(part(m, all, tensor.Name), part(s.m, grad, tensor.Name)) {
				t.Errorf("gradient of %s differs", tensor.Name)
			}
		}
	}
	if lost := len(s.m.Tensors()) - len(m.Tensors()); lost != 4 {
		t.Errorf("%d tensors are missing, want the 4 of the item tower", lost)
	}
}

// part returns a tensor's part of a flat vector.
func part(m *Model, flat []float32, name string) []float32 {
	for _, t := range m.Tensors() {
		if t.Name == name {
			return flat[t.Offset : t.Offset+t.Len()]
		}
	}
	return nil
}
