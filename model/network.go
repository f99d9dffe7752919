package model

import (
	"context"

	"github.com/ringleader-dev/ringleader/device"
)

// This file is the network: the forward pass from tokens to embeddings, the loss, and the backward
// pass in the reverse order. Comments behind the code show the shapes of results:
//
//	T  tokens of all users    A  columns of a token    H  width
//	I  items of the loss      V  of an item vector     F  inner width of a feed-forward layer
//	J  items of the pass      D  of an embedding       G  inner width of the item tower
//
// The gradient of x is called dx. linearAdd also computes the normalisation that the next layer
// reads, in the same pass over the memory.

// computeGradient adds the gradient of the shard's loss to p.grad and returns the loss. It ends
// early if ctx does.
func (p *pass) computeGradient(ctx context.Context) (loss float64, err error) {
	logTau := p.readLogTemperature()
	if err := p.embedUsers(ctx); err != nil {
		return 0, err
	}
	if p.m.hasItemTower() {
		p.embedItems()
	}
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	p.computeLoss(logTau)
	if err := p.backward(ctx); err != nil {
		return 0, err
	}
	loss, dLogTau := p.readLoss()
	p.addTemperatureGradient(logTau, dLogTau)
	p.finishSpan()
	return loss, nil
}

// embedUsers computes the embeddings of all tokens. Without a gradient, it computes only the
// embedding of each user's newest token.
func (p *pass) embedUsers(ctx context.Context) error {
	n, a := &p.m.net, &p.act

	// x = drop(input(tokens) + positions)
	p.computeInput(p.m.wholeInput()) // [T, H]
	x := p.drop(a.x, a.x, dropInput) // [T, H]
	p.on.LayerNorm(x, p.norm1(0))    // [T, H]

	for i := range n.blocks {
		if err := ctx.Err(); err != nil {
			return err
		}
		b, w := &a.blocks[i], &n.blocks[i]
		p.attend(b, x, w, p.attention()) // [T, H]
		heads := b.heads
		if i == len(n.blocks)-1 && !p.hasBackward() {
			x, heads = p.selectNewest(x, heads) // [users, H]
		}
		p.finishBlock(i, b, x, heads, w, p.norm1(i+1)) // [T, H], norm1
		x = b.out
	}

	// u = l2(down(GELU(up(norm(x)))))
	p.runTower(&a.users, a.norm.y, n.users) // [T, D]
	return nil
}

// computeInput computes x = input(tokens) + positions. It continues from the progress of another
// device, and ends at the given progress.
func (p *pass) computeInput(until inputProgress) {
	p.addLearnedVectors()                         // [J, V]
	p.encodeTokens(p.done.encoded, until.encoded) // [T, A]
	p.mapTokens(p.done.mapped, until.mapped)      // [T, H]
	if end := p.m.inputWidth(); p.done.mapped < end && until.mapped == end {
		p.addPositions(p.act.x) // [T, H]
	}
}

// embedItems computes the embeddings of the items in a.scored.
func (p *pass) embedItems() {
	n, a := &p.m.net, &p.act

	// v = l2(down(GELU(up(vector))))
	p.runTower(&a.items, a.scored, n.items) // [I, D]
}

// runTower computes t.unit = l2(down(GELU(up(x)))).
func (p *pass) runTower(t *towerActivations, x device.Mat, w tower) {
	p.linearGELU(t.hidden, t.slope, x, w.up, dropNothing) // [T, F] or [I, G]
	p.linear(t.y, t.hidden, w.down)                       // [T, D] or [I, D]
	p.on.L2Norm(t.unit, t.length, t.y)                    // [T, D] or [I, D]
}

// computeLoss computes the loss and the gradients of all embeddings.
func (p *pass) computeLoss(logTau float64) {
	a := &p.act
	p.loss = p.describeLoss(logTau)
	device.Zero(p.on, p.lossSums())
	p.on.DenseAllAction(p.lossSums(), a.users.dunit, a.items.dunit, &p.loss) // [T, D] and [I, D]
}

// backward adds the gradients of all parameters but the temperature to p.grad.
func (p *pass) backward(ctx context.Context) error {
	n, a := &p.m.net, &p.act

	// v = l2(down(GELU(up(vector)))).
	if p.m.hasItemTower() {
		p.runTowerBackward(p.beginVectorGradient(), &a.items, a.scored, n.items)
		p.finishSpan()
	}

	// u = l2(down(GELU(up(norm(x)))))
	p.runTowerBackward(a.dy, &a.users, a.norm.y, n.users) // [T, H]
	dx := a.dx
	p.on.Zero(dx.Data.Addr, dx.Data.Bytes())
	p.normBackward(dx, a.dy, a.blocks[len(n.blocks)-1].out, &a.norm, n.norm) // [T, H]
	p.finishSpan()

	for i := len(n.blocks) - 1; i >= 0; i-- {
		if err := ctx.Err(); err != nil {
			return err
		}
		// [T, H]
		p.runBlockBackward(i, dx, &a.blocks[i], &n.blocks[i], p.attention(), &a.blockScratch)
		p.finishSpan()
	}

	// x = drop(input(tokens) + positions)
	dx = p.drop(dx, dx, dropInput) // [T, H]
	p.addPositionsBackward(dx)
	p.linearBackward(device.Mat{}, dx, a.tokens, n.input)
	p.encodeTokensBackward(dx)
	p.addLearnedVectorsBackward()
	p.finishSpan()
	return nil
}

// runTowerBackward computes the gradient of x from t.dunit, and writes it to dx unless dx is the
// zero Mat.
func (p *pass) runTowerBackward(dx device.Mat, t *towerActivations, x device.Mat, w tower) {
	dhidden := p.act.wideLike(t.hidden)
	p.on.L2NormBackward(t.dunit, t.dunit, t.unit, t.length)           // [T, D] or [I, D]
	p.linearGELUBackward(dhidden, t.dunit, t.hidden, t.slope, w.down) // [T, F] or [I, G]
	p.linearBackward(dx, dhidden, x, w.up)                            // [T, H]
}
