package engine

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/training"
)

// spreadChunks shares the elements 0..n-1 among the lanes and helpers in chunks of
// device.ChunkElements.
func (e *Engine) spreadChunks(n int, do func(l *lane, lo, hi int)) {
	var next atomic.Int64
	work := func(l *lane) {
		for {
			hi := int(next.Add(device.ChunkElements))
			lo := hi - device.ChunkElements
			if lo >= n {
				return
			}
			do(l, lo, min(hi, n))
		}
	}
	threads := slices.Concat(e.lanes, e.helpers)
	var wg sync.WaitGroup
	for i := 1; i < min(len(threads), device.ChunkCount(n)); i++ {
		wg.Go(func() { work(threads[i]) })
	}
	work(threads[0])
	wg.Wait()
	_ = e.syncLanes() // waits for the operators; the lanes keep an error
}

// spreadOperators shares the elements 0..n-1 of vectors on the device among the lanes. do queues
// operators. A device with memory of its own computes every operator on all of its processors, so
// it gets all elements at once.
func (e *Engine) spreadOperators(n int, do func(l *lane, lo, hi int)) {
	if e.sharesMemory() {
		e.spreadChunks(n, do)
		return
	}
	do(e.lanes[0], 0, n)
	_ = e.lanes[0].ops.Sync() // waits for the operators; the lane keeps an error
}

// sharesMemory reports whether the host can access the device's memory.
func (e *Engine) sharesMemory() bool { return e.kept != nil || device.View(e.dev, e.params) != nil }

// chunkSize returns how many elements of a sum are converted or copied at a time: what fits into a
// core's cache, or a whole bucket on a device with memory of its own.
func (e *Engine) chunkSize() int {
	if e.sharesMemory() {
		return device.ChunkElements
	}
	return e.bucketSize
}

// hashVector hashes a vector whose first word has the given index in the state.
func (e *Engine) hashVector(x device.F32, first uint64) uint64 {
	var sum atomic.Uint64
	e.spreadOperators(x.N, func(l *lane, lo, hi int) { sum.Add(l.ops.Hash(x.Slice(lo, hi), first+uint64(lo))) })
	return sum.Load()
}

// lanesFor returns the lanes that compute these shards: at least one.
func (e *Engine) lanesFor(shards []ringleader.Shard) []*lane {
	return e.lanes[:max(1, min(e.reserved, len(shards)))]
}

// spreadShards shares the shards among lanesFor them. compute runs once on each of these lanes: it
// takes shards until there are none left, or another lane has failed. isLast tells it that the lane
// will get no other shard. spreadShards returns the first error, or ctx's when ctx ended before all
// shards were computed.
func (e *Engine) spreadShards(ctx context.Context, shards []ringleader.Shard, compute func(l *lane, mine iter.Seq[ringleader.Shard], isLast func() bool) error) error {
	lanes, going := errgroup.WithContext(ctx)
	working := e.lanesFor(shards)
	next, stride := new(atomic.Int64), int64(1) // the place in shards that is taken next
	if e.model.SteadyLanes {
		stride = int64(len(working))
	}
	for _, l := range working {
		next := next
		if e.model.SteadyLanes {
			next = new(atomic.Int64)
			next.Store(int64(l.index))
		}
		mine := func(yield func(ringleader.Shard) bool) {
			for going.Err() == nil {
				if i := int(next.Add(stride) - stride); i >= len(shards) || !yield(shards[i]) {
					return
				}
			}
		}
		isLast := func() bool { return int(next.Load()) >= len(shards) }
		if r, ok := l.gradients.(training.Reloader); ok {
			r.Reload()
		}
		if len(working) == 1 { // a new goroutine would have to be woken, and to grow its stack
			return cmp.Or(compute(l, mine, isLast), ctx.Err(), lanes.Wait())
		}
		lanes.Go(func() error { return compute(l, mine, isLast) })
	}
	if err := lanes.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

// syncLanes waits for all lanes and returns the first error.
func (e *Engine) syncLanes() (first error) {
	for _, l := range slices.Concat(e.lanes, e.helpers) {
		if err := l.ops.Sync(); first == nil {
			first = err
		}
	}
	return first
}
