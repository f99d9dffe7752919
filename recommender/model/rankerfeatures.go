package model

import (
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// This file is the part of the ranker that reads a shop's own features, see
// dataset.FeatureEncoding. They enter the cross layers as two groups of columns, for C categories:
//
//	ramps      = the ramps and flags of all numbers, which the host computes     [R, ramps]
//	embeddings = categories[ offset of the category + row of its value ]         [R, 8C]
//
// All categories share one table, so that a single gather reads them. The cost of the cross layers
// is quadratic in their width, so a linear map first narrows a wide group. Each group has a map of
// its own, because the ramps need no gradient.

const (
	categoryWidth = 8
	// With firstDeviation, the embeddings of categories learn too slowly for a job of two epochs.
	categoryDeviation = 1
	// A group of more than widestGroup columns is projected to projectedWidth columns.
	widestGroup    = 128
	projectedWidth = 64
)

// ownNetwork has the parameters for the own features.
type ownNetwork struct {
	table             ref // [rows of all categories, 8]
	ramps, embeddings featureGroup
}

// featureGroup describes the ramps or the embeddings of an impression.
type featureGroup struct {
	inputs     int    // columns before the projection
	projection linear // [projectedWidth, inputs], if the group is wide
}

func (g *featureGroup) isProjected() bool { return g.inputs > widestGroup }

// countColumns returns how many columns the group adds to the input of the cross layers.
func (g *featureGroup) countColumns() int {
	if g.isProjected() {
		return projectedWidth
	}
	return g.inputs
}

func (g *featureGroup) placeProjection(l *placer, name string) {
	if g.isProjected() {
		g.projection = l.placeLinear(name, projectedWidth, g.inputs, 1/math.Sqrt(float64(g.inputs)))
	}
}

// sizeFeatures gives the model the features of an encoding, which may be nil.
func (m *Ranker) sizeFeatures(e *dataset.FeatureEncoding) {
	m.rowOffsets = e.RowOffsets()
	m.sizes.numbers, m.sizes.categories = e.CountFeatures()
	m.net.own.ramps.inputs = e.CountRamps()
	m.net.own.embeddings.inputs = m.sizes.categories * categoryWidth
}

// placeFeatures places the tensors for the own features. A ranker without features has none.
func (m *Ranker) placeFeatures(l *placer) {
	own := &m.net.own
	rows := int(m.rowOffsets[m.sizes.categories])
	table := training.Tensor{Name: "features.table.weight", Shape: []int{rows, categoryWidth}}
	own.table = l.placeTensor(rows > 0, table, firstValues{deviation: categoryDeviation})
	own.ramps.placeProjection(l, "features.numbers")
	own.embeddings.placeProjection(l, "features.categories")
}

// ownInput has the own features of a batch's impressions. Buffers are reused.
type ownInput struct {
	ramps []float32 // R x ramps
	rows  []int32   // R x C: rows of the table
	// R x numbers, instead of the ramps: see dataset.FeatureEncoding.LocateNumbers
	knots  []int32
	shares []float32
	dev    struct {
		ramps, shares device.F32
		rows, knots   device.I32
	}
}

// readFeatures encodes the features of a batch. It refuses a batch with another encoding.
func (in *ownInput) readFeatures(b *impressions.Batch, m *Ranker, asKnots bool) error {
	shown, numbers, categories := len(b.Item), m.sizes.numbers, m.sizes.categories
	if len(b.Numbers) != shown*numbers || len(b.Categories) != shown*categories {
		return fmt.Errorf("read features: %d impressions have %d numbers and %d categories: want %d and %d for each",
			shown, len(b.Numbers), len(b.Categories), numbers, categories)
	}
	width := m.net.own.ramps.inputs
	if asKnots {
		width = 0
		in.knots, in.shares = resized(in.knots, len(b.Numbers)), resized(in.shares, len(b.Numbers))
		m.encoding.Features.LocateNumbers(in.knots, in.shares, b.Numbers)
	}
	in.ramps = resized(in.ramps, shown*width)
	in.rows = resized(in.rows, shown*categories)
	for r := range shown {
		if width > 0 {
			m.encoding.Features.WriteRamps(in.ramps[r*width:][:width], b.Numbers[r*numbers:][:numbers])
		}
		for c, row := range b.Categories[r*categories:][:categories] {
			first, end := m.rowOffsets[c], m.rowOffsets[c+1]
			if row < 0 || row >= end-first {
				return fmt.Errorf("read features: %s has the row %d: want 0 to %d",
					m.encoding.Features.Categories[c].Name, row, end-first-1)
			}
			in.rows[r*categories+c] = first + row
		}
	}
	return nil
}

// resized returns n elements with any values, in the memory of s if it is large enough.
func resized[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }

// rampMatrix returns the ramps on the device, [R, ramps].
func (p *rankPass) rampMatrix() device.Mat {
	return device.Matrix(p.in.own.dev.ramps, len(p.in.row), p.m.net.own.ramps.inputs)
}

// byCategory returns embeddings without padding, [R, 8C], as one row for each impression and
// category, [RC, 8].
func byCategory(embeddings device.Mat) device.Mat {
	return device.Matrix(embeddings.Data, embeddings.Data.N/categoryWidth, categoryWidth)
}

// lookUpCategories computes a.embeddings.
func (p *rankPass) lookUpCategories() {
	if p.m.sizes.categories > 0 {
		p.on.Gather(byCategory(p.act.embeddings), p.m.net.own.table.mat(p.params), p.in.own.dev.rows)
	}
}

// projectFeatures writes both groups to their columns of a.x.
func (p *rankPass) projectFeatures() {
	own, a, c := &p.m.net.own, &p.act, p.m.columns()
	if y, in := a.x.Columns(c.ramps, c.embeddings), &p.in.own.dev; p.curves != nil {
		p.curves.Sum(y, in.knots, device.Matrix(in.shares, y.Rows, p.m.sizes.numbers))
	} else {
		p.projectGroup(y, p.rampMatrix(), &own.ramps)
	}
	p.projectGroup(a.x.Columns(c.embeddings, c.end), a.embeddings, &own.embeddings)
}

func (p *rankPass) projectGroup(y, x device.Mat, g *featureGroup) {
	switch {
	case g.isProjected():
		p.linear(y, x, g.projection)
	case g.inputs > 0:
		p.on.Gather(y, x, p.in.dev.row) // a copy
	}
}

// featuresBackward adds the gradients of the projections and of the table, given that of a.x.
func (p *rankPass) featuresBackward(dx device.Mat) {
	own, a, c := &p.m.net.own, &p.act, p.m.columns()
	if own.ramps.isProjected() {
		p.linearBackward(device.Mat{}, dx.Columns(c.ramps, c.embeddings), p.rampMatrix(), own.ramps.projection)
	}
	if p.m.sizes.categories == 0 {
		return
	}
	dy := dx.Columns(c.embeddings, c.end)
	if own.embeddings.isProjected() {
		p.linearBackward(a.dembeddings, dy, a.embeddings, own.embeddings.projection)
	} else {
		p.on.Gather(a.dembeddings, dy, p.in.dev.row) // a copy without padding
	}
	p.on.ScatterAdd(own.table.mat(p.grad), byCategory(a.dembeddings), p.in.own.dev.rows)
}
