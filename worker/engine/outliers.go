package engine

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// outliers are elements that are too large for the exponents of their blocks. Without outliers, a
// step with such an element takes a second pass. Gradients of embeddings grow by orders of
// magnitude whenever a rare token comes, so every step would take two.
//
// The word of an outlier has its low bits. The high bits, its carry, are summed in words of their
// own, which only the outgrown blocks have. After the exchange of exponents all members know these
// blocks.
type outliers struct {
	fraction int
	carries  []map[int][]int32 // by lane and block: sum over the lane's shards
	blocks   []int             // that have outgrown their exponents on any member, in this pass
	sum      []int32           // over members: BlockElements carries for each of blocks
}

func newOutliers(fraction, lanes int) *outliers {
	o := &outliers{fraction: fraction, carries: make([]map[int][]int32, lanes)}
	for i := range o.carries {
		o.carries[i] = map[int][]int32{}
	}
	return o
}

func (c *blockFloat[W]) addOutliers(l *lane, b bucket) (added, total int64) {
	x := c.exponents
	if x.outliers == nil {
		return 0, 0
	}
	first := b.lo / exact.BlockElements
	seen, used := make([]int8, exact.Blocks(b.hi-b.lo)), x.forPass(x.wide)
	device.Download(l.ops, seen, x.seen[l.index].Slice(first, first+len(seen)))
	grad, words := make([]float32, exact.BlockElements), make([]W, exact.BlockElements)
	limits := c.limits()
	for i, e := range seen {
		if block := first + i; e >= used[block] && x.outliers.fit(e, used[block]) {
			lo := block * exact.BlockElements
			n, limit := min(exact.BlockElements, b.hi-lo), limits(lo)
			device.Download(l.ops, grad[:n], l.grad.Slice(lo, lo+n))
			device.Download(l.ops, words[:n], c.lanes[l.index].Slice(lo, lo+n))
			for k, v := range grad[:n] {
				if max(v, -v) < limit {
					continue
				}
				carry, word, ok := exact.SplitOutlier(v, used[block], x.outliers.fraction)
				if !ok {
					continue
				}
				words[k] += W(word)
				added, total = added+1, total+word
				x.outliers.addCarry(l.index, block, k, carry)
			}
			device.Upload(l.ops, c.lanes[l.index].Slice(lo, lo+n), words[:n])
		}
	}
	return added, total
}

// fit tells whether elements below 2^seen can be outliers of a block with the exponent used.
func (o *outliers) fit(seen, used int8) bool { return int(seen) < int(used)+o.fraction }

// dropOutliers forgets the carries of a lane, before a pass.
func (x *exponents) dropOutliers(l *lane) {
	if x != nil && x.outliers != nil {
		clear(x.outliers.carries[l.index])
	}
}

func (o *outliers) addCarry(lane, block, element int, carry int32) {
	if o.carries[lane][block] == nil {
		o.carries[lane][block] = make([]int32, exact.BlockElements)
	}
	o.carries[lane][block][element] += carry
}

// sumCarries sums the carries over lanes and members. seen has the exponents of the largest
// elements of all members, and used those of the present pass.
func (o *outliers) sumCarries(
	ctx context.Context, group *allreduce.Group, step ringleader.Step, seen, used []int8,
) error {
	o.blocks = o.blocks[:0]
	for b := range exact.OutgrownBlocks(seen, used) {
		if !o.fit(seen[b], used[b]) {
			o.blocks = nil
			return nil // the step takes a second pass
		}
		o.blocks = append(o.blocks, b)
	}
	if len(o.blocks) == 0 {
		return nil
	}
	// The last word makes the sum of all words 0, so that a changed word is noticed.
	n := len(o.blocks) * exact.BlockElements
	words := make([]int32, n+1)
	for i, b := range o.blocks {
		for _, onLane := range o.carries {
			for k, carry := range onLane[b] {
				words[i*exact.BlockElements+k] += carry
			}
		}
	}
	words[n] = -int32(exact.SumInt64(words))
	if err := group.SumInt32(ctx, step, outlierBucket, words); err != nil {
		return err
	}
	if total := int32(exact.SumInt64(words)); total != 0 {
		return fmt.Errorf("carries of %d blocks changed on their way: they add up to %08x, want 0",
			len(o.blocks), uint32(total))
	}
	o.sum = words[:n]
	return nil
}

// blocksWithin returns the places first..end-1 in blocks of those among the elements lo..hi-1.
func (o *outliers) blocksWithin(lo, hi int) (first, end int) {
	if o != nil {
		first, _ = slices.BinarySearch(o.blocks, lo/exact.BlockElements)
		end, _ = slices.BinarySearch(o.blocks, exact.Blocks(hi))
	}
	return first, end
}

// writeOutliers overwrites the outgrown blocks among the elements lo..hi-1 of grad with their mean.
func (c *blockFloat[W]) writeOutliers(l *lane, grad device.F32, lo, hi int, count int64) {
	o, used := c.exponents.outliers, c.exponents.forPass(c.exponents.wide)
	first, end := o.blocksWithin(lo, hi)
	if first == end {
		return
	}
	mean, words := make([]float32, exact.BlockElements), make([]W, exact.BlockElements)
	for i := first; i < end; i++ {
		at := o.blocks[i] * exact.BlockElements
		n := min(exact.BlockElements, hi-at)
		device.Download(l.ops, words[:n], c.lanes[0].Slice(at, at+n))
		for k, carry := range o.sum[i*exact.BlockElements:][:n] {
			mean[k] = exact.JoinOutlier(carry, int64(words[k]), used[o.blocks[i]], o.fraction, float64(count))
		}
		device.Upload(l.ops, grad.Slice(at, at+n), mean[:n])
	}
}
