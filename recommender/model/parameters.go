package model

import (
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/ieee"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// parameters describes a model's flat vector of parameters, and how they begin. The models of this
// package embed it. Weight decay applies to the matrices of linear maps, but not to biases, norms,
// embeddings, phases and the temperature.
type parameters struct {
	seed    uint64
	tensors []training.Tensor
	first   []firstValues // by tensor
	length  int           // elements of the flat vector
}

// firstValues are the values of a tensor before the first step: normal with this standard
// deviation. If it is 0, all elements are fill.
type firstValues struct {
	// place also counts the tensors of features that are off, so that a feature's switch does not
	// change the first values of other tensors.
	place           int
	deviation, fill float64
}

// Tensors lists the parameters in canonical order.
func (p *parameters) Tensors() []training.Tensor {
	list := slices.Clone(p.tensors)
	for i := range list {
		list[i].Shape = slices.Clone(list[i].Shape)
	}
	return list
}

// Size returns the number of parameters, which is the length of the flat vector.
func (p *parameters) Size() int { return p.length }

// network has the place of every parameter in the flat vector.
type network struct {
	item                    ref // [items, V], see itemids.go
	action, surface         ref // [action types, d_a], [surfaces, d_s]
	absolute, relative, gap ref // phases: 2 for each period
	input                   linear
	position                ref // [window, H]; row 0 is for the newest token
	blocks                  []block
	norm                    norm
	users, items            tower
	logTau                  ref // log of the temperature
}

// block is one layer of the transformer.
type block struct {
	norm1       norm
	qkv, output linear // [3H, H], [H, H]
	norm2       norm
	up, down    linear // [F, H], [H, F]
}

type (
	linear struct{ weight, bias ref } // [O, I], [O]
	norm   struct{ gamma, beta ref }  // [H], [H]
	tower  struct{ up, down linear }
)

// ref is the place of a tensor, as a matrix. Vectors have one row. The zero ref stands for a tensor
// that the model does not have.
type ref struct{ offset, rows, cols int }

func (r ref) mat(flat device.F32) device.Mat { return device.Matrix(r.vec(flat), r.rows, r.cols) }
func (r ref) vec(flat device.F32) device.F32 { return flat.Slice(r.offset, r.offset+r.rows*r.cols) }
func (r ref) host(flat []float32) []float32  { return flat[r.offset : r.offset+r.rows*r.cols] }

// firstDeviation is the standard deviation of weights before the first step.
const firstDeviation = 0.02

// placeTensors gives every tensor its place.
func (m *Model) placeTensors() {
	f, s, n := &m.features, &m.sizes, &m.net
	// With a placer of their own, the learned vectors change no other tensor's first values.
	n.item = (&placer{p: &m.parameters}).placeTensor(
		m.what.Model.ItemIDs, training.Tensor{Name: itemTable, Shape: []int{s.items, s.vector}}, firstValues{})
	l := placer{p: &m.parameters}
	n.action = l.placeTable(f.action, "embeddings.action.weight", s.actions, s.actionDim)
	n.surface = l.placeTable(f.surface, "embeddings.surface.weight", s.surfaces, s.surfaceDim)
	n.absolute = l.placeVector(f.absolute, "encodings.absolute_time.phase", 2*len(absolutePeriods), 0)
	n.relative = l.placeVector(f.relative, "encodings.relative_time.phase", 2*relativePeriodCount, 0)
	n.gap = l.placeVector(f.gap, "encodings.gap_time.phase", 2*relativePeriodCount, 0)
	n.input = l.placeLinear("input", s.width, m.inputWidth(), firstDeviation)
	n.position = l.placeTable(f.position, "position.weight", s.window, s.width)
	residual := firstDeviation / math.Sqrt(2*float64(s.layers))
	for i := range s.layers {
		name := fmt.Sprintf("blocks.%d.", i)
		n.blocks = append(n.blocks, l.placeBlock(name, s.width, s.ffn, firstDeviation, residual))
	}
	n.norm = l.placeNorm("norm", s.width)
	n.users = l.placeTower("output", s.width, s.ffn, s.dim)
	if m.hasItemTower() {
		n.items = l.placeTower("items", s.vector, s.itemHidden, s.dim)
	}
	n.logTau = l.placeVector(true, "log_temperature", 1, ieee.Log(m.what.Model.Temperature))
}

// placer places tensors one behind the other.
type placer struct {
	p    *parameters
	next int // place of the next tensor
}

// placeTensor appends t to the flat vector, unless the model does not have it.
func (l *placer) placeTensor(has bool, t training.Tensor, first firstValues) ref {
	first.place = l.next
	l.next++
	if !has {
		return ref{}
	}
	t.Offset = l.p.length
	l.p.length += t.Len()
	l.p.tensors, l.p.first = append(l.p.tensors, t), append(l.p.first, first)
	r := ref{t.Offset, 1, t.Shape[0]}
	if len(t.Shape) == 2 {
		r.rows, r.cols = t.Shape[0], t.Shape[1]
	}
	return r
}

func (l *placer) placeTable(has bool, name string, rows, cols int) ref {
	return l.placeTensor(has, training.Tensor{Name: name, Shape: []int{rows, cols}}, firstValues{deviation: firstDeviation})
}

func (l *placer) placeVector(has bool, name string, n int, fill float64) ref {
	return l.placeTensor(has, training.Tensor{Name: name, Shape: []int{n}}, firstValues{fill: fill})
}

func (l *placer) placeLinear(name string, out, in int, deviation float64) linear {
	return linear{
		weight: l.placeTensor(true, training.Tensor{Name: name + ".weight", Shape: []int{out, in}, Decay: true}, firstValues{deviation: deviation}),
		bias:   l.placeVector(true, name+".bias", out, 0),
	}
}

func (l *placer) placeNorm(name string, n int) norm {
	return norm{gamma: l.placeVector(true, name+".weight", n, 1), beta: l.placeVector(true, name+".bias", n, 0)}
}

// placeBlock places a layer of a transformer. residual is the deviation of the projections into the
// residual stream.
func (l *placer) placeBlock(name string, width, ffn int, deviation, residual float64) block {
	return block{
		norm1:  l.placeNorm(name+"norm1", width),
		qkv:    l.placeLinear(name+"attention.qkv", 3*width, width, deviation),
		output: l.placeLinear(name+"attention.output", width, width, residual),
		norm2:  l.placeNorm(name+"norm2", width),
		up:     l.placeLinear(name+"ffn.up", ffn, width, deviation),
		down:   l.placeLinear(name+"ffn.down", width, ffn, residual),
	}
}

func (l *placer) placeTower(name string, in, hidden, out int) tower {
	return tower{up: l.placeLinear(name+".up", hidden, in, firstDeviation), down: l.placeLinear(name+".down", out, hidden, firstDeviation)}
}
