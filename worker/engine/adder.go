package engine

import (
	"context"
	"errors"
	"fmt"
	"sort"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// recorder takes the result or the error of a shard, and returns an error that ends the pass.
type recorder func(ringleader.Shard, shardResult, error) error

// addShards has a training.Adder add all shards of the lane to the lane's sum, which is empty or
// has the joint loss.
func (l *lane) addShards(ctx context.Context, e *Engine, shards []ringleader.Shard, record recorder) error {
	s, hasJoint := e.sum, l.cleared > 0
	words := s.shareWords(l)
	if words.File == nil {
		return l.addOneByOne(ctx, e, shards, record)
	}
	words.Empty, words.Bucket, words.Totals = !hasJoint, e.bucketSize, make([]int64, len(s.buckets))
	clear(l.zeroed)
	released := 0 // buckets
	count := func(buckets int) {
		for ; released < buckets; released++ {
			s.counted[l.index][released] += words.Totals[s.buckets[released].number]
		}
	}
	var final training.Final
	if !s.alone {
		c := newCompletion(e.size, e.bucketSize)
		release := func(ranges ...training.Span) {
			c.add(ranges...)
			count(c.countReady(s.buckets, released))
			s.releaseBuckets(l, released)
		}
		final = func(span int) { release(e.model.Spans[span]) }
		words.Complete = func(ranges []training.Span) {
			s.order.observed[l.index] = c
			release(ranges...)
		}
	}
	s.offloaded.trustTotals(words.Empty)
	words.MayStay = s.alone && s.offloaded.knowsTotals()
	added, err := l.adder.AddShards(ctx, e.step, shards, words, final)
	switch {
	case err == nil:
		count(len(s.buckets))
		l.cleared = released
	case errors.Is(err, training.ErrOneByOne) && released == 0:
		s.offloaded.trustTotals(false)
		if s.emptyLane(l); hasJoint {
			if _, err := l.addShard(ctx, e, e.jointShard(), func() bool { return false }); err != nil {
				return record(e.jointShard(), shardResult{}, err)
			}
		}
		return l.addOneByOne(ctx, e, shards, record)
	case errors.Is(err, training.ErrOneByOne):
		return fmt.Errorf("repeat step %d, since a part of its gradient has been sent: %w", e.step+1, err)
	default: // finishLane clears the words that have not been sent
		l.cleared = released
		clear(s.counted[l.index][released:])
		failed := shards[len(added)]
		return record(failed, shardResult{}, e.explainShard(failed, err))
	}
	for i, a := range added {
		var err error
		if len(a.Statistics) > 0 {
			err = e.statistics.addShard(a.Statistics, a.Examples)
		}
		res := shardResult{Result: a.Result, nan: e.findTensorAt(a.NaN), overflow: e.findTensorAt(a.Overflow)}
		if err := record(shards[i], res, err); err != nil {
			return err
		}
	}
	return nil
}

// addOneByOne is addShards with a gradient of floats for each shard.
func (l *lane) addOneByOne(ctx context.Context, e *Engine, shards []ringleader.Shard, record recorder) error {
	for i, s := range shards {
		res, err := l.addShard(ctx, e, s, func() bool { return i+1 == len(shards) })
		if err := record(s, res, err); err != nil {
			return err
		}
	}
	return nil
}

// findTensorAt returns the index of the tensor that has an element, or -1 for -1.
func (e *Engine) findTensorAt(element int) int {
	tensors := e.model.Tensors
	return sort.Search(len(tensors), func(i int) bool { return tensors[i].Offset > element }) - 1
}
