package engine

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// TestCompletion compares with a flag for each element, for ranges in any order.
func TestCompletion(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		n, size := 1+rng.IntN(60), 1+rng.IntN(9)
		var ranges []training.Span
		for lo := 0; lo < n; lo = ranges[len(ranges)-1].Hi {
			ranges = append(ranges, training.Span{Lo: lo, Hi: min(lo+rng.IntN(12), n)})
		}
		buckets := cutBuckets(n, size, ranges)
		rng.Shuffle(len(ranges), func(i, j int) { ranges[i], ranges[j] = ranges[j], ranges[i] })
		c, isComplete, ready := newCompletion(n, size), make([]bool, n), 0
		for _, r := range ranges {
			c.add(r)
			copy(isComplete[r.Lo:r.Hi], slices.Repeat([]bool{true}, n))
			want := (n + size - 1) / size
			if open := slices.Index(isComplete, false); open >= 0 {
				want = open / size
			}
			if ready = c.countReady(buckets, ready); ready != want {
				t.Fatalf("buckets of %d, ranges %v until %v: %d are ready, want %d", size, ranges, r, ready, want)
			}
		}
	}
}

// TestAgreeOnOrder: a bucket is as late as on the last member, a member without observations has no
// say, and a new group begins with the declared order.
func TestAgreeOnOrder(t *testing.T) {
	declared := cutBuckets(5, 1, []training.Span{{Lo: 3, Hi: 5}, {Lo: 0, Hi: 3}})
	numbers := func(buckets []bucket) (list []int) {
		for _, b := range buckets {
			list = append(list, b.number)
		}
		return list
	}
	groups, next := openGroups(t, 3, false), openGroups(t, 3, false)
	var gang errgroup.Group
	for rank, finished := range [][]int{{2, 1, 0, 3}, {1, 0, 3, 2}, nil} {
		o := bucketOrder{declared: declared, observed: make([]*completion, 1)}
		if finished != nil {
			o.observed[0] = newCompletion(5, 1)
		}
		for _, b := range finished {
			o.observed[0].add(training.Span{Lo: b, Hi: b + 1})
		}
		gang.Go(func() error {
			o.beginPass(groups[rank])
			err := o.agree(t.Context(), 0, 1)
			if got, want := numbers(o.beginPass(groups[rank])), []int{1, 0, 3, 2, 4}; !slices.Equal(got, want) {
				t.Errorf("rank %d: order %v, want %v", rank, got, want)
			}
			if got, want := numbers(o.beginPass(next[rank])), []int{3, 4, 0, 1, 2}; !slices.Equal(got, want) {
				t.Errorf("rank %d: order %v in a new group, want %v", rank, got, want)
			}
			return err
		})
	}
	noError(t, gang.Wait())
}

// slowDigest is a state that calls a function before it is hashed.
type slowDigest struct {
	modelState
	before func()
}

func (s slowDigest) stepDigest(m stateMeta, c memoryCheck) (ringleader.Digest, error) {
	s.before()
	return s.modelState.stepDigest(m, c)
}

// TestSumsGoOnDuringTheDigest: all buckets travel, those of the last span too, while a member
// hashes its state.
func TestSumsGoOnDuringTheDigest(t *testing.T) {
	rng := rand.New(rand.NewPCG(4, 4))
	want := trainGang(t, openGang(t, rng, "exact64", 1, 1<<20), 1)
	gang, sent := []*member{}, make(chan uint32, 1000)
	for rank, group := range openGroups(t, 2, false) {
		m := &member{Engine: openTestEngine(t, "exact64", 2, exact.BlockElements, nil), group: group}
		for s := rank; s < testShards; s += 2 {
			m.shards = append(m.shards, ringleader.Shard(s))
		}
		gang = append(gang, m)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	e := gang[0].Engine
	missing := len(e.sum.buckets)
	e.sum.codec = tappedCodec{e.sum.codec, sent}
	e.state = slowDigest{e.state, func() {
		for ; missing > 0; missing-- {
			select {
			case <-sent:
			case <-ctx.Done():
				t.Error("a bucket waits for the digest")
			}
		}
	}}
	if got := trainGang(t, gang, 1); got != want {
		t.Errorf("state %s, want %s", got, want)
	}
}
