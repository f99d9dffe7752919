package model

import (
	"fmt"
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/internal/ieee"
)

// Init writes the parameters before the first step to dst, which has Size elements. They depend
// only on the job's seed, the tensor and the element.
//
// Weights and embeddings are normal with deviation .02; for projections into the residual stream
// the deviation is divided by sqrt(2L). Norms start at 1, biases and phases at 0. With model.init:
// identity, some weights are then replaced, see initIdentityWeights.
func (m *Model) Init(dst []float32) error {
	if err := m.parameters.Init(dst); err != nil {
		return err
	}
	if m.what.Model.Init == initIdentity {
		m.initIdentityWeights(dst)
	}
	return nil
}

// Init writes the first values that the tensors ask for.
func (p *parameters) Init(dst []float32) error {
	if len(dst) != p.length {
		return fmt.Errorf("initialise parameters: %d elements, want %d", len(dst), p.length)
	}
	var cores errgroup.Group
	cores.SetLimit(runtime.GOMAXPROCS(0))
	for i, t := range p.tensors {
		for lo := 0; lo < t.Len(); lo += drawnAtATime {
			part := dst[t.Offset+lo : t.Offset+min(lo+drawnAtATime, t.Len())]
			cores.Go(func() error {
				p.drawPart(part, p.first[i], lo)
				return nil
			})
		}
	}
	return cores.Wait()
}

const drawnAtATime = 1 << 16

// drawPart writes the first values of a tensor, from its element lo on.
func (p *parameters) drawPart(part []float32, first firstValues, lo int) {
	if first.deviation <= 0 {
		for i := range part {
			part[i] = float32(first.fill)
		}
		return
	}
	var normals [256]float64
	key := counter.Key(p.seed, counter.Init, uint64(first.place))
	for some := range slices.Chunk(part, len(normals)) {
		ieee.Normals(normals[:len(some)], key, uint64(lo))
		for i := range some {
			some[i] = float32(float64(first.deviation * normals[i]))
		}
		lo += len(some)
	}
}

const (
	// historyWeight weighs the mean of the history against the newest action. The mean of vectors
	// with unlike directions is short, so the weight is more than 1.
	historyWeight = 4
	// Random weights are multiplied by these numbers, so that the identity dominates.
	scaleOfMaps   = 0.3
	scaleOfBlocks = 0.1
)

// initIdentityWeights makes the untrained model a sensible recommender: it scores items by their
// likeness to the mean of the history. The input passes the item vector on, block 0 attends almost
// evenly and adds the mean, and both towers are the identity, because GELU(x) - GELU(-x) = x. Of
// item vectors that are longer than the layers, the identity passes the first elements on.
func (m *Model) initIdentityWeights(p []float32) {
	s, n := &m.sizes, &m.net
	scaleVector(n.input.weight.host(p), scaleOfMaps)
	setIdentity(p, n.input.weight, 0, 0, s.width, s.vector, 1)
	for i := range n.blocks {
		scaleVector(n.blocks[i].down.weight.host(p), scaleOfBlocks)
	}
	first := &n.blocks[0]
	setIdentity(p, first.qkv.weight, 2*s.width, 0, s.width, s.width, 1)
	setIdentity(p, first.output.weight, 0, 0, s.width, s.width, historyWeight)
	setIdentityTower(p, n.users, s.width, s.dim)
	setIdentityTower(p, n.items, s.vector, s.dim)
}

// setIdentityTower makes a tower with in inputs pass them on to its first in outputs. The hidden
// layer has two elements for each input that is passed on.
func setIdentityTower(p []float32, t tower, in, out int) {
	passed := min(in, t.up.weight.rows/2)
	scaleVector(t.up.weight.host(p), scaleOfMaps)
	scaleVector(t.down.weight.host(p), scaleOfMaps)
	setIdentity(p, t.up.weight, 0, 0, passed, in, 1)
	setIdentity(p, t.up.weight, passed, 0, passed, in, -1)
	setIdentity(p, t.down.weight, 0, 0, out, passed, 1)
	setIdentity(p, t.down.weight, 0, passed, out, passed, -1)
}

// setIdentity overwrites the rows x cols elements of a matrix from (row, col) on with value on the
// diagonal and 0 elsewhere.
func setIdentity(p []float32, r ref, row, col, rows, cols int, value float32) {
	w := r.host(p)
	for i := range rows {
		part := w[(row+i)*r.cols+col:][:cols]
		clear(part)
		if i < cols {
			part[i] = value
		}
	}
}

func scaleVector(x []float32, by float32) {
	for i := range x {
		x[i] *= by
	}
}
