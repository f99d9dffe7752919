package engine

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/exact"
)

// maxGathered is how many buckets are gathered from the lanes ahead of the ring, the travelling
// bucket included.
const maxGathered = 3

// sumEarly sums buckets over lanes and members as they become complete. It returns when all lanes
// have finished.
func (s *gradientSum) sumEarly(ctx context.Context, group *allreduce.Group) error {
	for {
		complete := s.completeBuckets()
		if complete == len(s.buckets) {
			return nil // sumRest is faster now: it uses all lanes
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
}

// gatherAside sums a bucket over lanes while the lanes compute, and returns its total.
func (s *gradientSum) gatherAside(b bucket) (total int64) {
	for lo, size := b.lo, s.engine.chunkSize(); lo < b.hi; lo += size {
		hi := min(lo+size, b.hi)
		s.gatherWords(s.engine.spare, s.working, lo, hi)
		total += s.totalOnHost(lo, hi)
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
	return s.sumOverMembers(ctx, group, s.engine.step, b)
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
	if s.alone = group.Size() == 1 && s.working == 1; s.alone {
		return nil
	}
	if err := s.sumBuckets(ctx, group); err != nil {
		return err
	}
	for b, total := range s.totals {
		tr.SetBucketSum(b, total)
	}
	return nil
}

// checkCounted compares the totals of the first lane's sum with those that the lane has counted.
func (s *gradientSum) checkCounted() error {
	totals, err := s.totalsOnDevice()
	if err != nil {
		return err
	}
	for _, total := range totals {
		if err := s.takeTotal(total); err != nil {
			return err
		}
	}
	return nil
}

// totalsOnDevice returns the total of each bucket of the first lane's sum.
func (s *gradientSum) totalsOnDevice() ([]int64, error) {
	if s.engine.sharesMemory() {
		totals := make([]int64, len(s.buckets))
		for i, b := range s.buckets {
			totals[i] = s.totalOnThreads(b)
		}
		return totals, nil
	}
	l := s.engine.lanes[0]
	onDevice, totals := l.counts.Slice(0, len(s.buckets)), make([]int64, len(s.buckets))
	device.Zero(l.ops, onDevice)
	for i, b := range s.buckets {
		s.totalOnDevice(l, onDevice.Slice(i, i+1), b.lo, b.hi)
	}
	device.Download(l.ops, totals, onDevice)
	return totals, l.ops.Sync()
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

// gatherBucket sums a bucket over lanes and returns its total.
func (s *gradientSum) gatherBucket(b bucket) int64 {
	if !s.engine.sharesMemory() {
		s.gatherWords(s.engine.lanes[0], s.working, b.lo, b.hi)
		return s.totalOnThreads(b)
	}
	var sum atomic.Int64
	s.engine.spreadChunks(b.hi-b.lo, func(l *lane, lo, hi int) {
		s.gatherWords(l, s.working, b.lo+lo, b.lo+hi)
		sum.Add(s.totalOnHost(b.lo+lo, b.lo+hi)) // while the words are in the cache
	})
	return sum.Load()
}

// totalOnThreads returns the total of a bucket on the host.
func (s *gradientSum) totalOnThreads(b bucket) int64 {
	var sum atomic.Int64
	spreadOnThreads(s.engine.hostThreads(), b.hi-b.lo, func(_, lo, hi int) {
		sum.Add(s.totalOnHost(b.lo+lo, b.lo+hi))
	})
	return sum.Load()
}

// checkTotals compares the total of each bucket with the total in the trailer, and fails if a word
// was changed on its way.
func (s *gradientSum) checkTotals(tr *exact.Trailer) error {
	if s.alone {
		return s.checkCounted()
	}
	for _, b := range s.buckets {
		if err := tr.CheckBucketSum(b.number, s.totalOnThreads(b)); err != nil {
			return err
		}
	}
	return nil
}

// writeGradient writes the sum, divided by count, to grad.
func (s *gradientSum) writeGradient(grad device.F32, count int64) {
	s.engine.spreadOperators(grad.N, func(l *lane, lo, hi int) {
		if !s.alone {
			s.uploadWords(l, lo, hi)
		}
		s.writeMean(l, grad, lo, hi, count)
	})
}
