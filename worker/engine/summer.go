package engine

import (
	"context"
	"fmt"
	"sort"
	"unsafe"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/exact"
	"github.com/ringleader-dev/ringleader/training"
)

// beginSummer begins the pass of a lane that sums its shards itself. It returns nil if the engine
// converts them: a step that is verified needs the hash of each shard's gradient.
func (e *Engine) beginSummer(ctx context.Context, l *lane) (training.Summer, error) {
	summer, sums := l.gradients.(training.Summer)
	c, isExact32 := e.sum.codec.(*blockFloat[int32])
	if !sums || !isExact32 || e.keepHashes {
		return nil, nil
	}
	return summer, summer.BeginSum(ctx, e.exponents.forPass(e.exponents.wide), c.fraction)
}

// addToSummer is lane.addShard for a lane that sums its shards itself.
func (e *Engine) addToSummer(ctx context.Context, summer training.Summer, s ringleader.Shard) (shardResult, error) {
	res, unfit, err := summer.AddShard(ctx, e.step, s)
	if err != nil {
		return shardResult{}, fmt.Errorf("%s: %w", e.nameShard(s), err)
	}
	tensorAt := func(element int) int { // -1 for -1
		return sort.Search(len(e.model.Tensors), func(i int) bool { return e.model.Tensors[i].Offset > element }) - 1
	}
	return shardResult{Result: res, nan: tensorAt(unfit.NaN), overflow: tensorAt(unfit.Overflow)}, nil
}

// takeFromSummer makes the words of a summer the lane's sum, and adds the blocks with outliers.
func (e *Engine) takeFromSummer(ctx context.Context, l *lane, summer training.Summer) error {
	sum, err := summer.TakeSum(ctx)
	if err != nil {
		return err
	}
	c, x := e.sum.codec.(*blockFloat[int32]), e.exponents
	words := unsafe.Slice((*int32)(unsafe.Pointer(&device.View(e.dev, l.grad)[0])), e.size)
	used, total := x.forPass(x.wide), int64(sum.Total)
	for i, block := range sum.Blocks {
		elements := sum.Elements[i*exact.BlockElements:][:exact.BlockElements]
		total += addOutgrown(x.outliers, l, block, words[block*exact.BlockElements:], elements, used[block])
	}
	seen := append([]int8(nil), x.lowest...)
	for block := range seen {
		exact.RaiseExponents(seen[block:], sum.Largest[block:block+1])
	}
	device.Upload(l.ops, x.seen[l.index], seen)
	for i, b := range e.sum.buckets {
		device.Upload(l.ops, c.lanes[l.index].Slice(b.lo, b.hi), words[b.lo:b.hi])
		e.sum.counted[l.index][i] = exact.SumInt64(words[b.lo:b.hi])
		total -= e.sum.counted[l.index][i]
	}
	l.cleared = len(e.sum.buckets)
	if int32(total) != 0 {
		return fmt.Errorf("the gradient changed on its way from the program's device: its total is off by %08x", uint32(total))
	}
	return nil
}

// addOutgrown adds a block with outliers to its words, and returns the total of what it has added.
func addOutgrown(o *outliers, l *lane, block int, words []int32, elements []float32, exponent int8) (total int64) {
	for k := range elements {
		_, over, word := exact.ToBlocks(words[k:], elements[k:k+1], []int8{exponent}, o.fraction)
		if over > 0 {
			var carry int32
			// The summer has checked that the element can be split.
			carry, word, _ = exact.SplitOutlier(elements[k], exponent, o.fraction)
			words[k] += int32(word)
			o.addCarry(l.index, block, k, carry)
		}
		total += word
	}
	return total
}
