package model

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// EncodedShard is a shard whose tokens and items are already vectors.
type EncodedShard struct {
	Step, Shard uint64
	Lengths     []int      // tokens of each user, 1 to the model's window
	Tokens      device.Mat // T x the width given to NewEncoded
	Items       device.Mat // I x D, of length 1. They are frozen.
	Pool        int        // the first items are the negatives, with log Q 0
	Positive    []int32    // T: the item that each token predicts
}

// NewEncoded builds a model for tokens that are vectors of a given width. The model has no features
// except for the position, and no item tower. Its layers are those that all implementations of a
// transformer have, so that benchmarks can compare them.
func NewEncoded(w job.What, width int) *Model {
	w.Model.ItemIDs = false
	m := &Model{parameters: parameters{seed: w.Seed}, what: w, sizes: sizesOf(&w.Model)}
	m.sizes.encoded = width
	m.features.position = !w.Model.Drop.Position
	m.placeTensors()
	return m
}

// EncodedGradient is like Gradient, for a model of NewEncoded and a runner without item vectors.
// The loss is the sum over users of the mean over tokens of -log softmax of the token's positive
// among the positive itself and the pool.
func (r *Runner) EncodedGradient(
	ctx context.Context, params, grad device.F32, b *EncodedShard, final training.Final,
) (training.Result, error) {
	if err := r.m.checkBuffers(params, grad); err != nil {
		return training.Result{}, err
	}
	r.tokens.readLengths(b.Lengths)
	r.lossInput.readEncoded(b)
	if err := r.uploadInput(true); err != nil {
		return training.Result{}, fmt.Errorf("compute gradient: %w", err)
	}
	r.act.tokens = b.Tokens
	// without dunit, the loss computes no gradient for them
	r.act.items = towerActivations{unit: b.Items}
	res := training.Result{Count: len(b.Lengths), Tokens: b.Tokens.Rows}
	r.Reload(params)
	return r.AwaitLoss(r.queuePass(ctx, params, grad, b.Step, b.Shard, final, res))
}

// readLengths reads users of whose tokens only the positions are known.
func (in *tokenInput) readLengths(lengths []int) {
	in.reset()
	for u, n := range lengths {
		for i := range n {
			in.recency = append(in.recency, int32(n-1-i))
		}
		in.offset = append(in.offset, in.offset[u]+int32(n))
	}
}

// readEncoded gives each token its one target.
func (in *lossInput) readEncoded(b *EncodedShard) {
	t, c := &in.targets, &in.candidates
	t.lo, t.hi, t.weight, c.target = t.lo[:0], t.hi[:0], t.weight[:0], append(c.target[:0], b.Positive...)
	for _, n := range b.Lengths {
		for range n {
			at := int32(len(t.lo))
			t.lo, t.hi, t.weight = append(t.lo, at), append(t.hi, at+1), append(t.weight, 1/float32(n))
		}
	}
	c.pool = b.Pool
	c.poolBias, c.bias = makeZeros(c.poolBias, b.Pool), makeZeros(c.bias, len(b.Positive))
	c.mask = makeZeros(c.mask, len(b.Lengths)*((b.Pool+31)/32))
}

// makeZeros returns n zeros, in the memory of x if there is room.
func makeZeros[T any](x []T, n int) []T {
	x = slices.Grow(x[:0], n)[:n]
	clear(x)
	return x
}
