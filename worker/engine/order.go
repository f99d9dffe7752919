package engine

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// All members must sum the buckets in the same order. A group begins with the order of the model's
// spans. A training.Adder may tell in which order its backward pass really completes the gradient,
// and the members then agree on that one. The order changes no bit, and is no promise: each member
// sends a bucket only when it has completed it.

// completion follows which buckets a lane completes during its last shard.
type completion struct {
	bucketSize int
	missing    []int // by number of the bucket: elements that are not complete
	before     []int // by number of a complete bucket: how many were complete at an earlier time
	complete   int   // buckets
}

func newCompletion(elements, bucketSize int) *completion {
	buckets := (elements + bucketSize - 1) / bucketSize
	c := &completion{bucketSize: bucketSize, missing: make([]int, buckets), before: make([]int, buckets)}
	for b := range c.missing {
		c.missing[b] = min(bucketSize, elements-b*bucketSize)
	}
	return c
}

// add takes ranges that have become complete at the same time. It returns the numbers of the
// buckets that they complete.
func (c *completion) add(ranges ...training.Span) (numbers []int) {
	size := c.bucketSize
	for _, r := range ranges {
		for b := r.Lo / size; r.Lo < r.Hi && b*size < r.Hi; b++ {
			if c.missing[b] -= min(r.Hi, (b+1)*size) - max(r.Lo, b*size); c.missing[b] == 0 {
				c.before[b], numbers = c.complete, append(numbers, b)
			}
		}
	}
	c.complete += len(numbers)
	return numbers
}

// countReady returns how many of the first buckets are complete. The first known ones are.
func (c *completion) countReady(buckets []bucket, known int) int {
	for known < len(buckets) && c.missing[buckets[known].number] == 0 {
		known++
	}
	return known
}

// lateness returns, by number of the bucket, the share of the buckets that were complete before it,
// from 0 to math.MaxInt8. Those that are not complete yet count as the last ones.
func (c *completion) lateness() []int8 {
	late := make([]int8, len(c.missing))
	for b, before := range c.before {
		if c.missing[b] != 0 {
			before = c.complete
		}
		late[b] = int8(before * math.MaxInt8 / len(late))
	}
	return late
}

// bucketOrder is the order in which the buckets of a group's next pass travel.
type bucketOrder struct {
	declared []bucket         // the order of the model's spans
	agreed   []bucket         // never changed in place
	group    *allreduce.Group // of agreed and passes
	passes   int
	// by lane: of the newest pass in which its Adder has named complete ranges; nil: none has
	observed []*completion
}

// beginPass returns the order of a pass.
func (o *bucketOrder) beginPass(group *allreduce.Group) []bucket {
	if group != o.group {
		o.group, o.agreed, o.passes = group, o.declared, 0
	}
	o.passes++
	return o.agreed
}

// agreeEvery is the most passes between two agreements, which follow a model that changes.
const agreeEvery = 64

// agree lets the members agree on the order after the passes 1, 2, 4 and so on. A bucket is as late
// as on the lane that completes it last. Buckets that are equally late keep their order.
func (o *bucketOrder) agree(ctx context.Context, step ringleader.Step, lanes int) error {
	if len(o.declared) == 1 || o.passes&(o.passes-1) != 0 && o.passes%agreeEvery != 0 {
		return nil
	}
	late := make([]int8, len(o.declared))
	for _, c := range o.observed[:lanes] {
		if c != nil {
			for b, onLane := range c.lateness() {
				late[b] = max(late[b], onLane)
			}
		}
	}
	if err := o.group.MaxInt8(ctx, step, orderBucket, late); err != nil {
		return fmt.Errorf("agree on the order of buckets: %w", err)
	}
	o.agreed = slices.SortedStableFunc(slices.Values(o.agreed), func(a, b bucket) int {
		return cmp.Compare(late[a.number], late[b.number])
	})
	return nil
}
