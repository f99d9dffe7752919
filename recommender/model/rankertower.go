package model

import (
	"context"

	"github.com/ringleader-dev/ringleader/internal/ieee"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// This file is the network over the past actions of a request's user. Shapes are those of
// rankernetwork.go.
//
//	t = [ sqrt(V) vector | action | .3 log(1+duration) | age ]              [T, A]
//	o = read( mean( GELU( tokens(t) ) ) )                    mean           [Q, H]
//	o = read( norm( transformer( [tokens(t); request(user vector)] ) ) )
//	                                                         transformer    [Q, H]
//
// The transformer's result is taken at the token of the user vector. This token is always there, so
// a request without past actions has a result, too. All tokens of a request see one another, and
// there are no positions: the age tells the order. Actions that the mask of the training hides are
// not among the tokens.
//
// Nobody reads the last block's results for the past actions, and two shortcuts use that:
//
//   - Its attention is causal, which has half as many weights. The request's token comes last, so
//     it still sees all tokens.
//   - Behind its attention, it computes only the requests' tokens, and a CPU also attends only for
//     them. That changes the order of sums and the positions of dropout. So a data set from before
//     version 4 keeps the whole block, and its jobs keep their digests.

// agePeriodCount is the number of periods of an action's age: from a minute to four weeks.
const agePeriodCount = 8

func agePeriods() []float64 {
	p := make([]float64, agePeriodCount)
	low, high := ieee.Log(60), ieee.Log(relativePeriodMax)
	for i := range p {
		p[i] = ieee.Exp(low + float64((high-low)*float64(i))/(agePeriodCount-1))
	}
	return p
}

// encodeTokens computes the input of the tower: a.joined for the transformer, and otherwise a.x.
func (p *rankPass) encodeTokens() {
	if p.m.what.Tower == recspec.TowerNone {
		return
	}
	n, a, in, c := &p.m.net.tower, &p.act.tower, &p.in.dev, p.m.tokenColumns()
	past := len(p.in.past)
	if past > 0 { // a matrix without rows has no columns
		p.on.EncodeTime(a.tokens.Columns(c.age, c.end), in.pastAge, p.agePeriods(), n.age.vec(p.params), logTimeScale)
	}
	switch p.m.what.Tower {
	case recspec.TowerMean:
		p.linearGELU(a.x, a.slope, a.tokens, n.tokens, dropNothing) // [T, H]
	case recspec.TowerTransformer:
		// x = [tokens(t); request(user vector)]
		p.linear(a.x, a.tokens, n.tokens)                   // [T, H]
		p.linear(a.requests, p.in.userVectors(), n.request) // [Q, H]
		device.Zero(p.on, a.joined.Data)                    // [T+Q, H]
		p.on.ScatterAdd(a.joined, a.x, in.pastRow)
		p.on.ScatterAdd(a.joined, a.requests, in.requestRow)
	case recspec.TowerTransAct:
		p.linear(a.x.RowRange(0, past), a.tokens, n.tokens)                               // [T, H]
		p.on.Gather(a.x.RowRange(past, past+1), n.none.mat(p.params), in.row.Slice(0, 1)) // [1, H]
	}
}

// runTower computes a.tower.out for all requests.
func (p *rankPass) runTower(ctx context.Context) error {
	n, a := &p.m.net.tower, &p.act.tower
	if p.m.what.Tower == recspec.TowerMean {
		device.Zero(p.on, a.summary.Data)
		p.on.ScatterAdd(a.summary, a.x, p.in.dev.pastRequest)       // [Q, H]
		p.on.Multiply(a.summary, a.summary, a.shares, device.Mat{}) // [Q, H]
		p.linear(a.out, a.summary, n.read)                          // [Q, H]
		return nil
	}
	if err := p.runTransformer(ctx, a.joined, p.attention()); err != nil {
		return err
	}
	if !p.m.prunesLastBlock { // otherwise a.summary is the memory of a.norm.y
		p.on.Gather(a.summary, a.norm.y.f32, p.in.dev.requestRow) // [Q, H]
	}
	p.linear(a.out, a.summary, n.read) // [Q, H]
	return nil
}

// runTowerBackward adds the gradients of the tower's parameters, given a.tower.dout.
func (p *rankPass) runTowerBackward(ctx context.Context) error {
	n, a := &p.m.net.tower, &p.act.tower
	p.linearBackward(a.dsummary, a.dout, a.summary, n.read) // [Q, H]
	if p.m.what.Tower == recspec.TowerMean {
		p.on.Multiply(a.dsummary, a.dsummary, a.shares, device.Mat{})
		p.on.Gather(a.x, a.dsummary, p.in.dev.pastRequest) // [T, H]
		p.on.Multiply(a.x, a.x, a.slope, device.Mat{})
		p.encodePastBackward(a.x)
		return nil
	}

	if !p.m.prunesLastBlock {
		p.spreadRequests(a.dnorm.f32, a.dsummary) // [T+Q, H]
	}
	if err := p.runTransformerBackward(ctx, p.attention()); err != nil {
		return err
	}
	dx := a.djoined
	p.on.Gather(a.requests, dx, p.in.dev.requestRow) // [Q, H]
	p.linearBackward(device.Mat{}, a.requests, p.in.userVectors(), n.request)
	p.on.Gather(a.x, dx, p.in.dev.pastRow) // [T, H]
	p.encodePastBackward(a.x)
	return nil
}

// transformer returns the blocks of the tower.
func (p *rankPass) transformer(see attention) *transformer {
	n, a := &p.m.net.tower, &p.act.tower
	return &transformer{
		on: p.towerPart.operators(&p.layers), blocks: n.blocks, act: a.blocks, last: normLayer{n.norm, &a.norm},
		see: see, blockScratch: &a.blockScratch,
	}
}

// attentionOf adapts the tower's attention, see, to block i.
func (p *rankPass) attentionOf(i int, see attention) attention {
	if p.m.what.Tower == recspec.TowerTransformer && i == p.m.what.Layers-1 {
		see.segments.Mutual = false
		see.segments.OnlyLast = p.isPruned(i)
	}
	return see
}

func (p *rankPass) isPruned(block int) bool {
	return p.m.prunesLastBlock && block == p.m.what.Layers-1
}

// runTransformer computes a.norm.y from the tokens x.
func (p *rankPass) runTransformer(ctx context.Context, x device.Mat, see attention) error {
	t, last := p.transformer(see), &p.act.tower.pruned
	t.on.loadWeights()
	t.on.layerNorm(x, t.normBefore(0))
	for i := range t.blocks {
		if err := ctx.Err(); err != nil {
			return err
		}
		t.see = p.attentionOf(i, see)
		heads := t.attend(i, x)
		if p.isPruned(i) {
			p.on.Gather(last.x, x, p.in.dev.requestRow)         // [Q, H]
			t.on.gather(last.heads, heads, p.in.dev.requestRow) // [Q, H]
			x, heads = last.x, last.heads
		}
		x = t.finishBlock(i, x, heads)
	}
	t.on.leave(t.last.y)
	return nil
}

// runTransformerBackward computes a.djoined, the gradient of the tokens, given a.dnorm or, if the
// last block is pruned, a.dsummary.
func (p *rankPass) runTransformerBackward(ctx context.Context, see attention) error {
	t, a := p.transformer(see), &p.act.tower
	var dy activation
	if !p.m.prunesLastBlock {
		device.Zero(p.on, a.djoined.Data)
		t.on.enter(a.dnorm)
		dy = t.beginBackward(a.djoined, a.dnorm)
	}
	for i := len(t.blocks) - 1; i >= 0; i-- {
		if err := ctx.Err(); err != nil {
			return err
		}
		t.see = p.attentionOf(i, see)
		if p.isPruned(i) {
			p.finishPrunedBackward(*t, i)
		} else {
			t.finishBlockBackward(i, a.djoined, dy, t.act[i].heads)
		}
		dy = t.attendBackward(i, a.djoined)
	}
	return nil
}

// finishPrunedBackward begins the backward pass on the requests' tokens. It writes a.djoined and
// a.dheads, which are zero for the other tokens.
func (p *rankPass) finishPrunedBackward(t transformer, block int) {
	a := &p.act.tower
	last := &a.pruned
	t.blockScratch = &last.blockScratch
	device.Zero(p.on, last.dx.Data)
	t.on.enter(last.dnorm)
	dy := t.beginBackward(last.dx, last.dnorm)
	t.finishBlockBackward(block, last.dx, dy, last.heads)
	p.spreadRequests(a.djoined, last.dx)
	t.on.leave(last.dheads)
	p.spreadRequests(a.dheads.f32, last.dheads.f32)
	t.on.enter(a.dheads)
}

// spreadRequests writes a row of each request to the row of its token, and zeros to the others.
func (p *rankPass) spreadRequests(tokens, requests device.Mat) {
	device.Zero(p.on, tokens.Data)
	p.on.ScatterAdd(tokens, requests, p.in.dev.requestRow)
}

// attention describes the attention of the tower: all tokens of a request see one another.
func (p *rankPass) attention() attention {
	return attention{device.Segments{Host: p.in.joinedOffset, Dev: p.in.dev.joinedOffset, Mutual: true}, p.m.what.Heads}
}

// lookUpPast writes the features of all past actions to a.tokens, except for their ages.
func (p *rankPass) lookUpPast() {
	if len(p.in.past) == 0 {
		return // a matrix without rows has no columns
	}
	n, a, in, c := &p.m.net.tower, &p.act.tower, &p.in.dev, p.m.tokenColumns()
	p.on.Gather(a.tokens.Columns(0, c.action), p.act.vectors, in.pastItem)
	p.on.Gather(a.tokens.Columns(c.action, c.duration), n.action.mat(p.params), in.pastAction)
	if p.m.sizes.durations {
		p.on.Gather(a.tokens.Columns(c.duration, c.age), device.Matrix(in.pastDuration, in.pastDuration.N, 1), in.past)
	}
}

// encodePastBackward adds the gradients of the input map, of the embeddings and of the phases,
// given dx, the gradient of the map's result. The item vectors are frozen.
func (p *rankPass) encodePastBackward(dx device.Mat) {
	if len(p.in.past) == 0 {
		return
	}
	n, a, in, c := &p.m.net.tower, &p.act.tower, &p.in.dev, p.m.tokenColumns()
	p.linearBackward(device.Mat{}, dx, a.tokens, n.tokens)
	p.on.MatMul(a.dtokens, 1, dx, false, n.tokens.weight.mat(p.params).Columns(c.action, c.end), false, 0)
	p.on.ScatterAdd(n.action.mat(p.grad), a.dtokens.Columns(0, actionWidth), in.pastAction)
	dage := a.dtokens.Columns(c.age-c.action, c.end-c.action)
	p.on.EncodeTimeBackward(n.age.vec(p.grad), dage, in.pastAge, p.agePeriods(), n.age.vec(p.params))
}
