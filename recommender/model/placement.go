package model

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// Placement says which parts of the network's input the CPU computes when the model is on a GPU.
// The transformer and the towers always run on the GPU.
type Placement string

// The placements are the rows b to e of table 1 of the paper. Row a is a model on the CPU.
const (
	PlaceDevice     Placement = "device"     // the GPU computes everything
	PlaceLookup     Placement = "lookup"     // the CPU looks up embeddings
	PlaceProjection Placement = "projection" // ... and maps them to the width of the transformer
	PlaceMixed      Placement = "mixed"      // the CPU computes the whole input
)

// Placements lists all placements.
var Placements = []Placement{PlaceDevice, PlaceLookup, PlaceProjection, PlaceMixed}

// inputProgress says how far the input of the transformer is computed: the first columns of the
// token matrix are encoded, and the first columns are mapped to the width of the transformer.
type inputProgress struct{ encoded, mapped int }

// wholeInput returns the progress of an input that is complete.
func (m *Model) wholeInput() inputProgress { return inputProgress{m.inputWidth(), m.inputWidth()} }

// inputOf returns the part of the input that the CPU computes with a placement.
func (m *Model) inputOf(p Placement) inputProgress {
	c := m.featureColumns()
	switch p {
	case PlaceLookup:
		return inputProgress{encoded: c.duration}
	case PlaceProjection:
		return inputProgress{c.duration, c.duration}
	case PlaceMixed:
		return m.wholeInput()
	}
	return inputProgress{}
}

// ParsePlacement returns the placement with a name.
func ParsePlacement(name string) (Placement, error) {
	if p := Placement(name); slices.Contains(Placements, p) {
		return p, nil
	}
	return "", fmt.Errorf("placement is %q: want one of %v", name, Placements)
}

// placeInput lets host, a CPU, compute a part of the input in later calls of Users. params are
// those of NewEmbedder. Call it before openBeside.
func (e *Embedder) placeInput(host device.Device, params []checkpoints.Tensor, p Placement) error {
	if p == PlaceDevice {
		return nil
	}
	r := e.runner
	front, err := r.m.NewEmbedder(host, params, r.vectors.Vectors)
	if err != nil {
		return fmt.Errorf("place input on %s: %w", host.Name(), err)
	}
	r.useFront(front, r.m.inputOf(p))
	return nil
}

// useFront lets front compute a part of the input. The embedder of r closes front.
func (r *Runner) useFront(front *Embedder, done inputProgress) {
	r.front, r.done = front, done
	r.features.item, r.features.action, r.features.surface = false, false, false
	r.features.duration = r.features.duration && done.encoded < r.m.inputWidth()
}

// receiveInput lets the CPU compute its part of the input, and copies the result to the device at
// once. On both devices, the result is at the start of the arena, see reserveServing.
func (r *Runner) receiveInput(b *dataset.Batch, lo, hi int) error {
	f := r.front.runner
	f.readUsers(b, lo, hi)
	if err := f.uploadInput(false); err != nil {
		return err
	}
	p := &pass{f, layers{on: f.lane, params: r.front.params}}
	p.computeInput(r.done)
	if err := cmp.Or(f.lane.Sync(), r.arena.fitBuffers(r.reserveServing)); err != nil {
		return err
	}
	last := r.act.x.Data
	if r.done.encoded > r.done.mapped {
		last = r.act.tokens.Data
	}
	n := int(last.Addr-r.arena.addr) + last.Bytes()
	computed := device.View(f.arena.dev, device.I8{Addr: f.arena.addr, N: n})
	device.Upload(r.lane, device.I8{Addr: r.arena.addr, N: n}, computed)
	if r.done.mapped < r.m.inputWidth() {
		r.arena.uploadAll(r.lane, r.tokens.features())
	}
	return nil
}
