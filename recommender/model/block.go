package model

import "github.com/ringleader-dev/ringleader/worker/device"

// This file is a block of a transformer, for all models and for activations of either type. The
// shapes are those of network.go.

// attention says which tokens see one another, and with how many heads.
type attention struct {
	segments device.Segments
	heads    int
}

// transformer is a stack of blocks in one pass, with the normalisation behind the last one.
type transformer struct {
	on     branchOperators
	blocks []block
	act    []blockActivations
	last   normLayer
	see    attention
	*blockScratch
}

// normBefore returns the normalisation in front of block i, or the last one behind all blocks.
func (t *transformer) normBefore(i int) normLayer {
	if i == len(t.blocks) {
		return t.last
	}
	return normLayer{t.blocks[i].norm1, &t.act[i].norm1}
}

// endBefore returns the end of the branch in front of block i. The first block has none.
func (t *transformer) endBefore(i int) *branchEnd {
	if i == 0 {
		return nil
	}
	return &branchEnd{t.blocks[i-1].down, dropDown(i - 1)}
}

// attend returns attention(qkv(norm1(x))) of block i. The normalised x is there already.
func (t *transformer) attend(i int, x device.Mat) activation {
	b := &t.act[i]
	b.x = x
	t.on.linear(b.qkv, b.norm1.y, t.blocks[i].qkv) // [T, 3H]
	t.on.attention(b, t.see)                       // [T, H]
	return b.heads
}

// finishBlock returns the result of block i, given its input and the result of its attention, for
// all tokens or for the same rows of both. It also computes the next normalisation.
func (t *transformer) finishBlock(i int, x device.Mat, heads activation) device.Mat {
	b, w := &t.act[i], &t.blocks[i]

	// x = x + drop(output(heads))
	t.on.linearAdd(b.mid, x, heads, &branchEnd{w.output, dropHeads(i)}, normLayer{w.norm2, &b.norm2})

	// x = x + drop(down(drop(GELU(up(norm2(x))))))
	t.on.linearGELU(b.hidden, b.slope, b.norm2.y, w.up, dropHidden(i))          // [T, F]
	t.on.linearAdd(b.out, b.mid, b.hidden, t.endBefore(i+1), t.normBefore(i+1)) // [T, H]
	return b.out
}

// beginBackward adds the gradient of the last block's result to dx, given that of the last
// normalisation, which it may overwrite. It returns the dy of the last block.
func (t *transformer) beginBackward(dx device.Mat, dnorm activation) activation {
	n := len(t.blocks)
	return t.on.normBackward(dx, dnorm, t.act[n-1].out, t.last, t.endBefore(n))
}

// runBlockBackward turns dx from the gradient of the result of block i into that of its input. dy
// is the gradient of the result of down. It returns the dy of the block before.
func (t *transformer) runBlockBackward(i int, dx device.Mat, dy activation) activation {
	t.finishBlockBackward(i, dx, dy, t.act[i].heads)
	return t.attendBackward(i, dx)
}

// finishBlockBackward is the first half of runBlockBackward, for the rows and the heads that
// finishBlock had. It writes the gradient of the heads to t.dheads.
func (t *transformer) finishBlockBackward(i int, dx device.Mat, dy, heads activation) {
	b, w := &t.act[i], &t.blocks[i]

	// x = x + drop(down(drop(GELU(up(norm2(x))))))
	dhidden := t.wideLike(b.hidden)
	t.on.linearGELUBackward(dhidden, dy, b.hidden, b.slope, w.down, w.up) // [T, F]
	t.on.linearBackward(t.dy, dhidden, b.norm2.y, w.up)                   // [T, H]
	dy = t.on.normBackward(dx, t.dy, b.mid, normLayer{w.norm2, &b.norm2}, &branchEnd{w.output, dropHeads(i)})

	// x = x + drop(output(heads))
	t.on.linearBackward(t.dheads, dy, heads, w.output) // [T, H]
}

// attendBackward is the second half of runBlockBackward, for all tokens.
func (t *transformer) attendBackward(i int, dx device.Mat) activation {
	b, w := &t.act[i], &t.blocks[i]

	// heads = attention(qkv(norm1(x)))
	dqkv := t.wideLike(b.qkv)
	t.on.attentionBackward(dqkv, t.dheads, b, t.see, w.qkv) // [T, 3H]
	t.on.linearBackward(t.dy, dqkv, b.norm1.y, w.qkv)       // [T, H]
	return t.on.normBackward(dx, t.dy, b.x, t.normBefore(i), t.endBefore(i))
}
