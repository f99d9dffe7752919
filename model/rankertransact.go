package model

import (
	"context"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/device"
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

// fusedInput says which action and which impression each token has.
type fusedInput struct {
	action, impression []int32 // J; the action T is none
	offset             []int32 // R+1: tokens of an impression
	newest             []int32 // 10 x R: tokens of the newest actions
	dev                struct{ action, impression, offset, newest device.I32 }
}

// readTokens lists the tokens of all impressions of a batch.
func (f *fusedInput) readTokens(b *dataset.RequestBatch) {
	f.action, f.impression, f.offset, f.newest = f.action[:0], f.impression[:0], append(f.offset[:0], 0), f.newest[:0]
	for q := range b.Request {
		for r := b.Offset[q]; r < b.Offset[q+1]; r++ {
			for i := b.PastOffset[q]; i < b.PastOffset[q+1]; i++ {
				f.action, f.impression = append(f.action, i), append(f.impression, r)
			}
			f.action, f.impression = append(f.action, int32(len(b.PastItem))), append(f.impression, r)
			f.offset = append(f.offset, int32(len(f.action)))
		}
	}
	for k := range int32(newestTokens) {
		for r := range b.Item {
			none := f.offset[r+1] - 1
			at := none - 1 - k
			if at < f.offset[r] {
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
// impressions.
func (f *fusedInput) newestOf(k int) device.I32 {
	rows := len(f.offset) - 1
	return f.dev.newest.Slice(k*rows, (k+1)*rows)
}

func (p *rankPass) fusedAttention() attention {
	f := &p.in.fused
	return attention{device.Segments{Host: f.offset, Dev: f.dev.offset, Mutual: true}, p.m.what.Heads}
}

// runTransAct computes o, given the candidates' part of the tokens in p.act.query.
func (p *rankPass) runTransAct(ctx context.Context, o device.Mat) error {
	n, a, f := &p.m.net.tower, &p.act.tower, &p.in.fused
	past, h, first := len(p.in.past), p.m.what.Width, p.in.dev.row.Slice(0, 1)
	p.encodePast()
	p.linear(a.x.RowRange(0, past), a.tokens, n.tokens)                  // [T, H]
	p.on.Gather(a.x.RowRange(past, past+1), n.none.mat(p.params), first) // [1, H]
	p.on.Gather(a.joined, a.x, f.dev.action)                             // [J, H]
	p.on.GatherAdd(a.joined, p.act.query, f.dev.impression)              // [J, H]
	see := p.fusedAttention()
	if err := p.runTransformer(ctx, a.joined, see); err != nil {
		return err
	}
	for k := range newestTokens {
		p.on.Gather(o.Columns(k*h, (k+1)*h), a.norm.y.f32, f.newestOf(k)) // [R, H]
	}
	p.on.MaxRows(a.summary, a.best, a.norm.y.f32, see.segments)    // [R, H]
	p.linear(o.Columns(newestTokens*h, o.Cols), a.summary, n.read) // [R, H]
	return nil
}

// runTransActBackward adds the gradients of the tower's parameters, given do. It writes the
// gradient of the candidates' part to p.act.query.
func (p *rankPass) runTransActBackward(ctx context.Context, do device.Mat) error {
	n, a, f := &p.m.net.tower, &p.act.tower, &p.in.fused
	past, h := len(p.in.past), p.m.what.Width
	p.linearBackward(a.dsummary, do.Columns(newestTokens*h, do.Cols), a.summary, n.read) // [R, H]
	device.Zero(p.on, a.dnorm.Data)
	p.on.MaxRowsBackward(a.dnorm, a.dsummary, a.best) // [J, H]
	for k := range newestTokens {
		p.on.ScatterAdd(a.dnorm, do.Columns(k*h, (k+1)*h), f.newestOf(k))
	}
	if err := p.runTransformerBackward(ctx, p.fusedAttention()); err != nil {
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
