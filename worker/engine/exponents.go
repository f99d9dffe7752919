package engine

import (
	"context"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// exponents are the exponents by which blocks of the gradient are converted to narrow words, for
// the reductions that use them.
//
// A step may take two passes. The first pass converts by exponents that follow from the steps
// before. If an element of some shard is too large for them, which all members learn from the
// trailer, a second pass converts by exponents that follow from the first pass. The exponents come
// from the maximum over all shards. So the exponents, and the steps that take two passes, depend
// only on the job.
type exponents struct {
	room int // bits between the largest element seen and the largest that fits

	// used by the first pass of the coming step; part of the engine's state and guarded like it
	state []int8
	next  []int8 // used by the second pass, and by the first pass of the next step; set by findNext
	wide  bool   // the present pass is the second

	used   device.I8   // used by the present pass
	seen   []device.I8 // by lane: of the largest elements of the lane's shards in this pass
	lowest []int8      // what seen begins with

	largest, onLane []int8 // room for findNext

	outliers *outliers // nil if the model has none
}

// openExponents reserves memory for exponents; it returns nil if the reduction has none.
func (e *Engine) openExponents() (*exponents, error) {
	wordBits, room := exact.NarrowWords(e.what.Reduction)
	if wordBits == 0 {
		return nil, nil
	}
	x := &exponents{room: room}
	if e.model.Outliers {
		x.outliers = newOutliers(exact.Fraction(wordBits, e.terms()), e.dev.Lanes())
	}
	n := exact.Blocks(e.size)
	x.state, x.next, x.lowest = exact.FirstExponents(n), make([]int8, n), slices.Repeat([]int8{exact.MinExponent}, n)
	x.largest, x.onLane = make([]int8, n), make([]int8, n)
	var err error
	if x.used, err = device.Alloc[int8](e.dev, n); err != nil {
		return x, err
	}
	for range e.dev.Lanes() {
		seen, err := device.Alloc[int8](e.dev, n)
		if err != nil {
			return x, err
		}
		x.seen = append(x.seen, seen)
	}
	return x, nil
}

func (x *exponents) free(dev device.Device) {
	if x == nil {
		return
	}
	freeBuffer(dev, &x.used)
	for i := range x.seen {
		freeBuffer(dev, &x.seen[i])
	}
}

// forPass returns the exponents that a pass converts by, or nil if x is nil.
func (x *exponents) forPass(wide bool) []int8 {
	switch {
	case x == nil:
		return nil
	case wide:
		return x.next
	}
	return x.state
}

func (x *exponents) beginPass(lanes []*lane, wide bool) {
	if x == nil {
		return
	}
	x.wide = wide
	device.Upload(lanes[0].ops, x.used, x.forPass(wide))
	for i, l := range lanes {
		device.Upload(l.ops, x.seen[i], x.lowest)
		_ = l.ops.Sync() // waits; the lane keeps an error
	}
}

// findNext finds the next exponents from the largest elements on all lanes of all members.
func (x *exponents) findNext(ctx context.Context, lanes []*lane, group *allreduce.Group, step ringleader.Step) error {
	if x == nil {
		return nil
	}
	seen, onLane := x.largest, x.onLane
	device.Download(lanes[0].ops, seen, x.seen[0])
	for i, l := range lanes[1:] {
		device.Download(l.ops, onLane, x.seen[i+1])
		for b, e := range onLane {
			seen[b] = max(seen[b], e)
		}
	}
	if err := group.MaxInt8(ctx, step, exponentBucket, seen); err != nil {
		return err
	}
	if x.outliers == nil {
		exact.NextExponents(x.next, x.state, seen, x.room)
		return nil
	}
	if err := x.outliers.sumCarries(ctx, group, step, seen, x.forPass(x.wide)); err != nil {
		return err
	}
	exact.NextExponents(x.next, x.state, seen, x.room)
	exact.ExpectExponents(x.next, seen, x.outliers.fraction)
	return nil
}

// mayWiden tells whether a second pass may follow the present one.
func (x *exponents) mayWiden() bool { return x != nil && !x.wide }

// finishStep makes the next exponents part of the state.
func (x *exponents) finishStep() {
	if x != nil {
		copy(x.state, x.next)
	}
}

func (x *exponents) count() int { return len(x.forPass(false)) }

// installState takes the exponents of another state. If that state has none, or those of other
// tensors, the next step begins like the first step of a job.
func (x *exponents) installState(e []int8) {
	switch {
	case x == nil:
	case len(e) != len(x.state):
		copy(x.state, exact.FirstExponents(len(x.state)))
	default:
		copy(x.state, e)
	}
}

// placeBytes copies bytes of the words that encode the exponents, from byte at on. Bytes before
// byte 0 belong to other parts of the state and are ignored.
func (x *exponents) placeBytes(at int, data []byte) {
	if x == nil {
		return
	}
	for i, b := range data[min(max(0, -at), len(data)):] {
		if byteOffset := max(at, 0) + i; byteOffset%4 == 0 {
			x.state[byteOffset/4] = int8(b) // the other three bytes of a word are 0
		}
	}
}
