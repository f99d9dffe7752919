package model

import (
	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// pass computes embeddings, and the gradient if grad is not empty.
type pass struct {
	*Runner
	layers
}

// layers applies the layers of a network to a shard, with the parameters and gradients of their
// tensors. The passes of all models embed it.
type layers struct {
	on     device.Lane // all operators of the pass run here
	params device.F32
	grad   device.F32
	frozen frozenMaps // nil unless the parameters are constant, see Scorer.Freeze
	// rate is that of dropout. Its random numbers depend on the job's seed, the step and the shard.
	rate              float32
	seed, step, shard uint64

	final training.Final
	span  int // the next span to finish
}

// hasBackward tells whether the pass computes a gradient.
func (p *layers) hasBackward() bool { return p.grad.N > 0 }

// finishSpan reports that the gradient of the next of the model's spans is complete.
func (p *layers) finishSpan() {
	if p.final != nil {
		p.final(p.span)
	}
	p.span++
}

// Places of the network with dropout. Each has its own random numbers.
const (
	dropNothing = -1
	dropInput   = 0
)

func dropHeads(block int) int  { return 3*block + 1 }
func dropHidden(block int) int { return 3*block + 2 }
func dropDown(block int) int   { return 3*block + 3 }

func (p *layers) dropoutAt(place int) device.Dropout {
	if p.rate == 0 || place == dropNothing {
		return device.Dropout{}
	}
	return device.Dropout{Key: counter.Key(p.seed, counter.Dropout, p.step, p.shard, uint64(place)), Rate: p.rate}
}

// drop writes x with dropout to y and returns y. Without dropout it returns x. The backward pass
// calls it with the gradient.
func (p *layers) drop(y, x device.Mat, place int) device.Mat {
	d := p.dropoutAt(place)
	if d.Rate == 0 {
		return x
	}
	p.on.Dropout(y, x, d)
	return y
}

// linear computes y = x*weight^T + bias.
func (p *layers) linear(y, x device.Mat, l linear) {
	if p.frozen != nil {
		p.frozenMap(l).Linear(y, x)
		return
	}
	p.on.Linear(y, x, l.weight.mat(p.params), l.bias.vec(p.params))
}

// linearGELU computes y = drop(GELU(linear(x))) and, for the backward pass, the slope of y.
func (p *layers) linearGELU(y, slope, x device.Mat, l linear, place int) {
	if p.frozen != nil {
		p.frozenMap(l).LinearGELU(y, x)
		return
	}
	p.on.LinearGELU(y, slope, x, l.weight.mat(p.params), l.bias.vec(p.params), p.dropoutAt(place))
}

// cross computes a.x = x0*linear(x) + x and, for the backward pass, a.y = linear(x).
func (p *layers) cross(a crossActivations, x0, x device.Mat, l linear) {
	if p.frozen != nil {
		p.frozenMap(l).Cross(a.x, x0, x)
		return
	}
	p.linear(a.y, x, l)
	p.on.Multiply(a.x, x0, a.y, x)
}

// linearBackward adds the gradients of weight and bias, and writes the gradient of x to dx unless
// dx is the zero Mat.
func (p *layers) linearBackward(dx, dy, x device.Mat, l linear) {
	p.linearGELUBackward(dx, dy, x, device.Mat{}, l)
}

// linearGELUBackward is linearBackward for an x that linearGELU has computed with this slope. dx
// becomes the gradient of the argument of GELU.
func (p *layers) linearGELUBackward(dx, dy, x, slope device.Mat, l linear) {
	p.on.LinearBackward(dx, l.weight.mat(p.grad), l.bias.vec(p.grad), dy, x, l.weight.mat(p.params), slope)
}

// selectNewest returns the rows of each user's newest token.
func (p *pass) selectNewest(on branchOperators, x device.Mat, heads activation) (device.Mat, activation) {
	p.on.Gather(p.act.newestX, x, p.tokens.dev.newest)
	on.gather(p.act.newestHeads, heads, p.tokens.dev.newest)
	return p.act.newestX, p.act.newestHeads
}

// transformer returns the blocks of the pass. Their attention is causal, within each user.
func (p *pass) transformer() *transformer {
	n, a := &p.m.net, &p.act
	return &transformer{
		on: p.userPart.operators(&p.layers), blocks: n.blocks, act: a.blocks, last: normLayer{n.norm, &a.norm},
		see: attention{p.tokens.segments(), p.m.sizes.heads}, blockScratch: &a.blockScratch,
	}
}
