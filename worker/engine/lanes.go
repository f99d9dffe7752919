package engine

import (
	"cmp"
	"context"
	"iter"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// chunkSize returns how many elements of a sum are converted or copied at a time: what fits into a
// core's cache, or a whole bucket on a device with memory of its own.
func (e *Engine) chunkSize() int {
	if e.onHost {
		return device.ChunkElements
	}
	return e.bucketSize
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
		if l.reloader != nil {
			l.reloader.Reload()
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
