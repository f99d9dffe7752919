package engine

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// shardQueue lets a lane of a GPU compute all of its shards with one wait, at the end. If the host
// waited for each shard, the GPU would be idle until the host had woken up and queued the next one.
//
// So the lane's counts are not cleared between shards, and the GPU copies them to the host behind
// each shard, together with the loss. The differences tell afterwards which shards had elements
// that could not be added. To name the tensor, such a shard is computed again, which gives the same
// gradient.
type shardQueue struct {
	reports []int64 // for each shard: the counts, and the bits of the loss
	free    func()
	shards  []queuedShard // of the present pass
}

type queuedShard struct {
	shard  ringleader.Shard
	result shardResult
	counts []int64 // of this shard and those before it
	loss   []int64 // one element, or none for a loss of 0
}

func openShardQueue(e *Engine, counts int) *shardQueue {
	q, n := &shardQueue{}, e.what.Shards*(counts+1)
	var err error
	if q.reports, q.free, err = device.AllocHost[int64](e.dev, n); err != nil {
		q.reports, q.free = make([]int64, n), func() {} // each copy waits
	}
	return q
}

// queueShards is addShard for all shards of the lane.
func (l *lane) queueShards(ctx context.Context, e *Engine, mine iter.Seq[ringleader.Shard], isLast func() bool, record recorder) error {
	q := l.queue
	q.shards = q.shards[:0]
	device.Zero(l.ops, l.counts)
	for s := range mine {
		if err := l.queueShard(ctx, e, s, isLast); err != nil {
			return err
		}
	}
	if len(q.shards) == 0 {
		return nil
	}
	last := &q.shards[len(q.shards)-1]
	if err := l.ops.Sync(); err != nil {
		return e.explainShard(last.shard, err)
	}
	l.takeTotals(e, last.counts, l.added)
	for i := range slices.Backward(q.shards) { // the lane still has the last one's gradient
		if err := l.completeResult(ctx, e, i); err != nil {
			return err
		}
	}
	for _, s := range q.shards {
		if err := record(s.shard, s.result, nil); err != nil {
			return err
		}
	}
	return nil
}

func (e *Engine) explainShard(s ringleader.Shard, err error) error {
	return adviseOnMemory(fmt.Errorf("%s: %w", e.nameShard(s), err), e.model.ShardSettings)
}

// queueShard queues a shard's gradient, its addition to the lane's sum, and its report. The buckets
// of the last shard are released span by span, each time when the GPU has the next span to work on.
func (l *lane) queueShard(ctx context.Context, e *Engine, s ringleader.Shard, isLast func() bool) error {
	q, sum, c := l.queue, e.sum, newCompletion(e.size, e.bucketSize)
	report := q.reports[len(q.shards)*(l.counts.N+1):][:l.counts.N+1]
	reported, release := 0, func() {}
	addBuckets := func(end int) {
		for ; l.added < end; l.added++ {
			sum.addBucket(l, l.added, false)
		}
		device.QueueDownload(l.ops, report[3*reported:3*end], l.counts.Slice(3*reported, 3*end))
		reported = end
	}
	device.Zero(l.ops, l.grad)
	l.added = 0
	res, err := l.queuer.QueueGradient(ctx, e.step, s, func(span int) {
		if c.add(e.model.Spans[span]); sum.alone || !isLast() {
			return
		}
		if end := c.countReady(sum.buckets, l.added); l.added < end && end < len(sum.buckets) {
			addBuckets(end)
			wait := device.AsCopyQueuer(l.ops).Mark()
			release()
			release = func() {
				wait()
				l.takeTotals(e, report, end)
				sum.announceBuckets(l, end)
			}
		}
	})
	if err != nil {
		l.added = l.counted // finishLane reads no counts
		return e.explainShard(s, err)
	}
	addBuckets(len(sum.buckets))
	loss := report[l.counts.N:][:res.LossAt.N]
	device.QueueDownload(l.ops, loss, device.I64(res.LossAt))
	release()
	q.shards = append(q.shards, queuedShard{s, shardResult{Result: res.Result}, report[:l.counts.N], loss})
	return nil
}

// takeTotals reads the totals of the first buckets from the report of the lane's last shard.
func (l *lane) takeTotals(e *Engine, counts []int64, end int) {
	for ; l.counted < end; l.counted++ {
		e.sum.counted[l.index][l.counted] = counts[3*l.counted+2]
	}
}

// completeResult reads the report of the i-th queued shard, after those of the later ones.
func (l *lane) completeResult(ctx context.Context, e *Engine, i int) error {
	shards := l.queue.shards
	s := &shards[i]
	for _, bits := range s.loss {
		s.result.Loss = math.Float64frombits(uint64(bits))
	}
	added := func(at int) int64 {
		if i == 0 {
			return s.counts[at]
		}
		return s.counts[at] - shards[i-1].counts[at]
	}
	l.refused = refusals{}
	for at, b := range e.sum.buckets {
		l.refused.addBucket(b, added(3*at), added(3*at+1))
	}
	if s.result.nan, s.result.overflow = -1, -1; l.refused == (refusals{}) {
		return nil
	}
	var err error
	if i < len(shards)-1 {
		device.Zero(l.ops, l.grad)
		_, err = l.queuer.QueueGradient(ctx, e.step, s.shard, nil)
	}
	l.findNonFinite(e, &s.result)
	// The sum lacks the elements even if they came from a fault of the device that does not repeat.
	s.result.nan = max(s.result.nan, findFirstTensor(e.model.Tensors, l.refused.nan))
	s.result.overflow = max(s.result.overflow, findFirstTensor(e.model.Tensors, l.refused.large))
	if err = cmp.Or(err, l.ops.Sync()); err != nil {
		return e.explainShard(s.shard, err)
	}
	return nil
}

// findFirstTensor returns the index of the first tensor with an element in b, or -1.
func findFirstTensor(tensors []training.Tensor, b bucket) int {
	return slices.IndexFunc(tensors, func(t training.Tensor) bool { return max(t.Offset, b.lo) < min(t.Offset+t.Len(), b.hi) })
}
