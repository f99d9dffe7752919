package engine

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/exact"
)

// maxGathered is how many buckets are gathered from the lanes ahead of the ring, the travelling
// bucket included.
const maxGathered = 3

// sumEarly sums buckets over lanes and members as they become complete, while the lanes are busy.
// computed is closed when all shards have been computed, and hashed when the lanes are free:
// sumRest is faster from then on, since it uses all of them.
func (s *gradientSum) sumEarly(ctx context.Context, group *allreduce.Group, computed, hashed <-chan struct{}) error {
	for s.next < len(s.buckets) {
		complete := s.completeBuckets()
		if complete == len(s.buckets) {
			select { // a lane that has failed has released its buckets too
			case <-ctx.Done():
				return ctx.Err()
			case <-computed:
			}
			select {
			case <-hashed:
				return nil
			default:
			}
		}
		b, end := joinBuckets(s.buckets, s.next, s.longSum(group))
		if end > complete {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-s.changed:
			}
			continue
		}
		totals := make([]int64, 0, end-s.next)
		for _, part := range s.buckets[s.next:end] {
			totals = append(totals, s.gatherAside(part))
		}
		if err := s.engine.spare.ops.Sync(); err != nil {
			return err
		}
		if err := s.sumJoined(ctx, group, b, totals); err != nil {
			return err
		}
	}
	return nil
}

// gatherAside sums a bucket over lanes while the lanes compute, and returns its total.
func (s *gradientSum) gatherAside(b bucket) (total int64) {
	for lo, size := b.lo, s.engine.chunkSize(); lo < b.hi; lo += size {
		total += s.gatherWords(s.engine.spare, lo, min(lo+size, b.hi))
	}
	return total
}

// longSum returns how many elements make a sum that is long enough for the group's links.
func (s *gradientSum) longSum(group *allreduce.Group) int {
	return group.LongSum() / s.wordBytes
}

// sumJoined sums the next buckets over members, which are joined in b. totals are the totals of
// this member's words, by bucket. If lanes have counted another total in their conversions, a word
// has changed since, and the buckets are not sent.
func (s *gradientSum) sumJoined(ctx context.Context, group *allreduce.Group, b bucket, totals []int64) error {
	for _, total := range totals {
		if err := s.takeTotal(total); err != nil {
			return err
		}
	}
	return s.sumOverMembers(ctx, group, s.step, b)
}

// takeTotal compares the total of the next bucket with the one that lanes have counted, and goes on
// to the bucket after it.
func (s *gradientSum) takeTotal(total int64) error {
	b := s.buckets[s.next]
	var counted int64
	for _, onLane := range s.counted {
		counted += onLane[s.next]
	}
	if !s.sameTotal(total, counted) {
		return fmt.Errorf("elements %d to %d of the gradient changed in memory after they were converted: they add up to %016x, what was added to them to %016x", b.lo, b.hi-1, uint64(total), uint64(counted))
	}
	s.totals[b.number] = total
	s.next++
	return nil
}

// sumRest sums the other buckets, and writes the totals of all buckets to the trailer.
func (s *gradientSum) sumRest(ctx context.Context, group *allreduce.Group, tr *exact.Trailer) error {
	if s.alone {
		return nil // checkTotals adds the lanes
	}
	if err := s.sumBuckets(ctx, group); err != nil {
		return err
	}
	for b, total := range s.totals {
		tr.SetBucketSum(b, total)
	}
	return nil
}

// sumBuckets sums the buckets that sumEarly has left.
func (s *gradientSum) sumBuckets(ctx context.Context, group *allreduce.Group) error {
	var joined []bucket
	var ends []int // by place in joined: the index of the bucket after it
	for at := s.next; at < len(s.buckets); {
		b, end := joinBuckets(s.buckets, at, s.longSum(group))
		joined, ends, at = append(joined, b), append(ends, end), end
	}
	totals, gathered := make([]int64, len(s.buckets)), s.next
	p := allreduce.Pipeline{
		Buckets: len(joined),
		Ahead:   maxGathered,
		Before: func(i int) error {
			for ; gathered < ends[i]; gathered++ {
				totals[gathered] = s.gatherBucket(s.buckets[gathered])
			}
			return s.engine.syncLanes()
		},
		Sum: func(i int) error { return s.sumJoined(ctx, group, joined[i], totals[s.next:ends[i]]) },
	}
	return p.Run()
}

// gatherBucket is gatherAside on all threads, for the time after the last shard.
func (s *gradientSum) gatherBucket(b bucket) int64 {
	var total atomic.Int64
	s.engine.spreadOperators(b.hi-b.lo, func(l *lane, lo, hi int) { total.Add(s.gatherWords(l, b.lo+lo, b.lo+hi)) })
	return total.Load()
}

// gatherWords sums words over lanes, brings them to the host, and returns their total.
func (s *gradientSum) gatherWords(l *lane, lo, hi int) int64 {
	s.addLanes(l, s.working, lo, hi)
	s.downloadWords(l, lo, hi)
	return s.totalWords(l, lo, hi)
}
