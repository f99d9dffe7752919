package model

import (
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// features are the inputs that are on.
type features struct {
	item, action, surface, duration, absolute, relative, gap, position bool
}

func (m *Model) chooseFeatures(meta dataset.Meta) {
	drop := m.what.Model.Drop
	m.features = features{
		item: !drop.Item, action: !drop.Action, surface: !drop.Surface, duration: !drop.Duration,
		absolute: !drop.Absolute, relative: !drop.Relative, gap: !drop.Gap, position: !drop.Position,
	}
	if m.features.surface && len(meta.Surfaces) == 0 {
		m.features.surface = false
		m.notes = append(m.notes, "the data set has no surfaces: the feature surface is off")
	}
	if m.features.duration && !meta.Durations {
		m.features.duration = false
		m.notes = append(m.notes, "the data set has no durations: the feature duration is off")
	}
	if m.features.absolute && meta.FirstMS < 0 {
		m.notes = append(m.notes, "the data set has actions before 1970: the feature absolute_time treats them as actions at the start of 1970")
	}
	m.noteItemTable(meta.Items, meta.VectorDim)
}

// columns are the first columns of the features in the token matrix, and the number of columns.
type columns struct{ item, action, surface, duration, absolute, relative, gap, end int }

func (m *Model) featureColumns() columns {
	f, s := &m.features, &m.sizes
	var c columns
	next := s.encoded
	place := func(column *int, on bool, width int) {
		*column = next
		if on {
			next += width
		}
	}
	place(&c.item, f.item, s.vector)
	place(&c.action, f.action, s.actionDim)
	place(&c.surface, f.surface, s.surfaceDim)
	place(&c.duration, f.duration, 1)
	place(&c.absolute, f.absolute, 2*len(absolutePeriods)+1)
	place(&c.relative, f.relative, 2*relativePeriodCount+1)
	place(&c.gap, f.gap, 2*relativePeriodCount+1)
	c.end = next
	return c
}

func (m *Model) inputWidth() int { return m.featureColumns().end }

// encodeTokens writes the features in columns from..to-1 of all tokens, see featureColumns.
func (p *pass) encodeTokens(from, to int) {
	n, f, c, in, a := &p.m.net, &p.m.features, p.m.featureColumns(), &p.tokens.dev, p.act.tokens
	within := func(column int) bool { return from <= column && column < to }
	if f.item && within(c.item) {
		p.on.Gather(a.Columns(c.item, c.item+p.m.sizes.vector), p.act.vectors, in.item)
	}
	if f.action && within(c.action) {
		p.on.Gather(a.Columns(c.action, c.action+p.m.sizes.actionDim), n.action.mat(p.params), in.action)
	}
	if f.surface && within(c.surface) {
		p.on.Gather(a.Columns(c.surface, c.surface+p.m.sizes.surfaceDim), n.surface.mat(p.params), in.surface)
	}
	if f.duration && within(c.duration) {
		p.on.Gather(a.Columns(c.duration, c.duration+1), device.Matrix(in.duration, in.duration.N, 1), in.row)
	}
	for _, e := range p.timeEncodings() {
		if within(e.column) {
			p.on.EncodeTime(a.Columns(e.column, e.column+2*e.periods.N+1), e.times, e.periods, e.phase.vec(p.params), logTimeScale)
		}
	}
}

// mapTokens adds the input map of columns from..to-1 to a.x. The map of the first columns
// overwrites a.x, and has the bias.
func (p *pass) mapTokens(from, to int) {
	if from == to {
		return
	}
	l, x := p.m.net.input, p.act.tokens.Columns(from, to)
	w := l.weight.mat(p.params).Columns(from, to)
	if from == 0 {
		p.on.Linear(p.act.x, x, w, l.bias.vec(p.params))
	} else {
		p.on.MatMul(p.act.x, 1, x, false, w, true, 1)
	}
}

// firstLearnedColumn returns the first column of the token matrix that may need a gradient.
func (m *Model) firstLearnedColumn() int {
	if m.what.Model.ItemIDs {
		return m.featureColumns().item
	}
	return m.featureColumns().action
}

// encodeTokensBackward adds the gradients of embeddings and phases, given dx, the gradient of the
// input map's result. It adds the gradient of learned item vectors to a.dvectors.
func (p *pass) encodeTokensBackward(dx device.Mat) {
	n, f, c, in := &p.m.net, &p.m.features, p.m.featureColumns(), &p.tokens.dev
	first, item := p.m.firstLearnedColumn(), f.item && p.m.what.Model.ItemIDs
	if !item && !f.action && !f.surface && !f.absolute && !f.relative && !f.gap {
		return
	}
	da := p.act.dtokens
	p.on.MatMul(da, 1, dx, false, n.input.weight.mat(p.params).Columns(first, c.end), false, 0)
	if item {
		p.on.ScatterAdd(p.act.dvectors, da.Columns(0, p.m.sizes.vector), in.item)
	}
	if f.action {
		p.on.ScatterAdd(n.action.mat(p.grad), da.Columns(c.action-first, c.action-first+p.m.sizes.actionDim), in.action)
	}
	if f.surface {
		p.on.ScatterAdd(n.surface.mat(p.grad), da.Columns(c.surface-first, c.surface-first+p.m.sizes.surfaceDim), in.surface)
	}
	for _, e := range p.timeEncodings() {
		at := e.column - first
		p.on.EncodeTimeBackward(e.phase.vec(p.grad), da.Columns(at, at+2*e.periods.N+1), e.times, e.periods, e.phase.vec(p.params))
	}
}

// addPositions adds the embedding of each token's recency to x.
func (p *pass) addPositions(x device.Mat) {
	if p.m.features.position {
		p.on.GatherAdd(x, p.m.net.position.mat(p.params), p.tokens.dev.recency)
	}
}

func (p *pass) addPositionsBackward(dx device.Mat) {
	if p.m.features.position {
		p.on.ScatterAdd(p.m.net.position.mat(p.grad), dx, p.tokens.dev.recency)
	}
}

// timeEncoding is one of the features that encode a time.
type timeEncoding struct {
	column  int
	times   device.I64
	periods device.F64
	phase   ref
}

// timeEncodings lists the features that are on.
func (p *pass) timeEncodings() []timeEncoding {
	f, c, n, in := &p.m.features, p.m.featureColumns(), &p.m.net, &p.tokens.dev
	absolute, relative := p.timePeriods()
	var list []timeEncoding
	if f.absolute {
		list = append(list, timeEncoding{c.absolute, in.absolute, absolute, n.absolute})
	}
	if f.relative {
		list = append(list, timeEncoding{c.relative, in.relative, relative, n.relative})
	}
	if f.gap {
		list = append(list, timeEncoding{c.gap, in.gap, relative, n.gap})
	}
	return list
}
