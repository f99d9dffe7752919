package model

import (
	"context"

	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// This file is the tower of TransAct (KDD 2023), whose transformer reads the past actions together
// with one candidate. Shapes are those of rankernetwork.go, and J is the number of tokens: for each
// impression the past actions of the request, oldest first, and one token without action.
//
//	x = [tokens(t); none] + item(candidate)                  [J, H]
//	y = norm( transformer(x) )                               [J, H]
//	o = [ y of the 10 newest actions | read( max(y) ) ]      [R, 11H]
//
// The token without action defines the result of a request without past actions, and stands for the
// missing ones if there are fewer than 10 (D).

// newestTokens is the number of actions whose outputs are features of their own.
const newestTokens = 10

// A request of 200 candidates has 20,000 tokens. So without a gradient, the transformer reads the
// impressions in parts, which use the same memory one after the other. On a CPU, a part is small
// enough for the cache. A GPU needs large parts to be busy, so its limit only bounds the memory.
const (
	hostPartTokens     = 512
	devicePartElements = 1 << 22 // tokens x H
)

// choosePartTokens returns the number of tokens at which a part ends on a device.
func (m *Ranker) choosePartTokens(dev device.Device) int {
	if _, isHost := device.As[device.Hosted](dev); isHost {
		return hostPartTokens
	}
	return devicePartElements / m.what.Width
}

// fusedInput says which action and which impression each token has.
type fusedInput struct {
	action, impression []int32 // J; the action T is none
	parts              []fusedPart
	longestPart        int // in tokens
	// These lists have one section for each part, and count tokens from the part's first one. For a
	// part of n impressions:
	offset []int32 // n+1: where the tokens of each impression begin
	newest []int32 // 10 x n: tokens of the newest actions
	dev    struct{ action, impression, offset, newest device.I32 }
}

// fusedPart is a range of impressions. A gradient needs all of them in one part.
type fusedPart struct {
	lo, hi     int // impressions
	first, end int // their tokens
	offsetAt   int // where its section of fusedInput.offset begins
}

// readTokens lists the tokens of all impressions of a batch. A part ends with the impression that
// brings it to partTokens.
func (f *fusedInput) readTokens(b *impressions.Batch, partTokens int) {
	f.action = f.action[:0]
	f.impression = f.impression[:0]
	f.offset = f.offset[:0]
	f.newest = f.newest[:0]
	f.parts = f.parts[:0]
	f.longestPart = 0
	var part fusedPart
	for q := range b.Request {
		for r := b.Offset[q]; r < b.Offset[q+1]; r++ {
			f.offset = append(f.offset, int32(len(f.action)-part.first))
			for i := b.PastOffset[q]; i < b.PastOffset[q+1]; i++ {
				f.action, f.impression = append(f.action, i), append(f.impression, r)
			}
			f.action, f.impression = append(f.action, int32(len(b.PastItem))), append(f.impression, r)
			part.hi = int(r) + 1
			part.end = len(f.action)
			if part.end-part.first >= partTokens || part.hi == len(b.Item) {
				f.finishPart(part)
				part = fusedPart{lo: part.hi, first: part.end, offsetAt: len(f.offset)}
			}
		}
	}
}

// finishPart adds a part whose tokens are listed.
func (f *fusedInput) finishPart(part fusedPart) {
	tokens := part.end - part.first
	f.parts = append(f.parts, part)
	f.longestPart = max(f.longestPart, tokens)
	f.offset = append(f.offset, int32(tokens))
	offset := f.offset[part.offsetAt:]
	for k := range int32(newestTokens) {
		for r := range part.hi - part.lo {
			none := offset[r+1] - 1
			at := none - 1 - k
			if at < offset[r] {
				at = none
			}
			f.newest = append(f.newest, at)
		}
	}
}

func (f *fusedInput) transfers() []transfer {
	d := &f.dev
	return []transfer{copyTo(&d.action, f.action), copyTo(&d.impression, f.impression), copyTo(&d.offset, f.offset), copyTo(&d.newest, f.newest)}
}

// newestOf returns the tokens of the actions that are k actions before the newest, for all
// impressions of a part.
func (f *fusedInput) newestOf(part fusedPart, k int) device.I32 {
	rows := part.hi - part.lo
	at := newestTokens*part.lo + k*rows
	return f.dev.newest.Slice(at, at+rows)
}

func (p *rankPass) fusedAttention(part fusedPart) attention {
	f := &p.in.fused
	lo, hi := part.offsetAt, part.offsetAt+part.hi-part.lo+1
	return attention{device.Segments{Host: f.offset[lo:hi], Dev: f.dev.offset.Slice(lo, hi), Mutual: true}, p.m.what.Heads}
}

// runTransAct computes o, given the actions' part of the tokens in a.x, and the candidates' part in
// p.act.query.
func (p *rankPass) runTransAct(ctx context.Context, o device.Mat) error {
	n, a := &p.m.net.tower, &p.act.tower
	for _, part := range p.in.fused.parts {
		if err := p.runFusedPart(ctx, o.RowRange(part.lo, part.hi), part); err != nil {
			return err
		}
	}
	p.linear(o.Columns(newestTokens*p.m.what.Width, o.Cols), a.summary, n.read) // [R, H]
	return nil
}

// runFusedPart writes the outputs of a part's newest actions to o, and its maxima to a.summary.
func (p *rankPass) runFusedPart(ctx context.Context, o device.Mat, part fusedPart) error {
	a := &p.act.tower
	f := &p.in.fused
	h := p.m.what.Width
	memory := a.partMemory
	p.reserveFusedPart(&memory, part.end-part.first, p.hasBackward())
	p.on.Gather(a.joined, a.x, f.dev.action.Slice(part.first, part.end))                // [J, H]
	p.on.GatherAdd(a.joined, p.act.query, f.dev.impression.Slice(part.first, part.end)) // [J, H]
	see := p.fusedAttention(part)
	if err := p.runTransformer(ctx, a.joined, see); err != nil {
		return err
	}
	for k := range newestTokens {
		p.on.Gather(o.Columns(k*h, (k+1)*h), a.norm.y.f32, f.newestOf(part, k)) // [R, H]
	}
	best := a.best.Slice(part.lo*h, part.hi*h)
	p.on.MaxRows(a.summary.RowRange(part.lo, part.hi), best, a.norm.y.f32, see.segments) // [R, H]
	return nil
}

// runTransActBackward adds the gradients of the tower's parameters, given do. It writes the
// gradient of the candidates' part to p.act.query.
func (p *rankPass) runTransActBackward(ctx context.Context, do device.Mat) error {
	n, a, f := &p.m.net.tower, &p.act.tower, &p.in.fused
	past := len(p.in.past)
	h := p.m.what.Width
	whole := f.parts[0]
	p.linearBackward(a.dsummary, do.Columns(newestTokens*h, do.Cols), a.summary, n.read) // [R, H]
	device.Zero(p.on, a.dnorm.f32.Data)
	p.on.MaxRowsBackward(a.dnorm.f32, a.dsummary, a.best) // [J, H]
	for k := range newestTokens {
		p.on.ScatterAdd(a.dnorm.f32, do.Columns(k*h, (k+1)*h), f.newestOf(whole, k))
	}
	if err := p.runTransformerBackward(ctx, p.fusedAttention(whole)); err != nil {
		return err
	}
	device.Zero(p.on, p.act.query.Data)
	p.on.ScatterAdd(p.act.query, a.djoined, f.dev.impression) // [R, H]
	device.Zero(p.on, a.x.Data)
	p.on.ScatterAdd(a.x, a.djoined, f.dev.action) // [T+1, H]
	p.on.ScatterAdd(n.none.mat(p.grad), a.x.RowRange(past, past+1), p.in.dev.row.Slice(0, 1))
	p.encodePastBackward(a.x.RowRange(0, past))
	return nil
}
