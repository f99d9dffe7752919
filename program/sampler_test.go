package program

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/job"
)

// TestEachExampleOnceAnEpoch also covers more shards than examples, and epochs whose last step is
// small.
func TestEachExampleOnceAnEpoch(t *testing.T) {
	for _, shuffle := range []string{"shard", job.ShuffleAll, job.ShuffleNone} {
		t.Run(shuffle, func(t *testing.T) { checkEpochs(t, job.Program{Shuffle: shuffle}) })
	}
	for _, block := range []int{1, 2, 3, 7, 25, 1000} {
		checkEpochs(t, job.Program{Shuffle: job.ShuffleBlocks, ShuffleBlock: block})
	}
}

func TestShuffleNone(t *testing.T) {
	s := NewSampler(job.What{Shards: 2, UsersPerShard: 3, Epochs: 2, Program: job.Program{Shuffle: job.ShuffleNone}}, 8)
	for batch, want := range [][]int{{0, 1, 2}, {3, 4, 5}, {6, 7}, nil, {0, 1, 2}} {
		if got := indicesOf(t, s, ringleader.Step(batch/2), ringleader.Shard(batch%2)); !slices.Equal(got, want) {
			t.Errorf("batch %d has the examples %v, want %v", batch, got, want)
		}
	}
}

// TestShuffleBlocks: a reader with a cache of openBlocks blocks loads each block once, and batches
// mix blocks that are no neighbours.
func TestShuffleBlocks(t *testing.T) {
	const block, blocks = 100, 41
	what := job.What{Seed: 5, Shards: 3, UsersPerShard: 30, Epochs: 1, Program: job.Program{Shuffle: job.ShuffleBlocks, ShuffleBlock: block}}
	s := NewSampler(what, block*blocks-37)
	var cache []int // the last one was used last
	loads, mixed := 0, 0
	for batch := range int(s.Steps()) * what.Shards {
		indices := indicesOf(t, s, ringleader.Step(batch/what.Shards), ringleader.Shard(batch%what.Shards))
		if slices.Max(indices)-slices.Min(indices) > openBlocks*block {
			mixed++
		}
		for _, i := range indices {
			if !slices.Contains(cache, i/block) {
				loads++
			}
			cache = append(slices.DeleteFunc(cache, func(b int) bool { return b == i/block }), i/block)
			cache = cache[max(0, len(cache)-openBlocks):]
		}
	}
	if loads != blocks || mixed < 120 {
		t.Errorf("%d loads of %d blocks, and %d mixed batches", loads, blocks, mixed)
	}
}

// TestShuffleAll: each batch has examples from both halves of the data set, and the example that is
// left over makes no batch of its own.
func TestShuffleAll(t *testing.T) {
	s := NewSampler(job.What{Shards: 2, UsersPerShard: 20, Epochs: 1, Program: job.Program{Shuffle: job.ShuffleAll}}, 201)
	for step := range s.Steps() {
		for shard := range ringleader.Shard(2) {
			if got := indicesOf(t, s, step, shard); len(got) < 16 || slices.Min(got) > 100 || slices.Max(got) < 100 {
				t.Errorf("step %d, shard %d has the examples %v", step, shard, got)
			}
		}
	}
}

// TestOrderIsDrawnInParts: the first step holds a part of the order, and all steps have the
// examples of the whole permutation.
func TestOrderIsDrawnInParts(t *testing.T) {
	const shards, perShard, length = 4096, 10, 20_000
	s := NewSampler(job.What{Seed: 3, Shards: shards, UsersPerShard: perShard, Epochs: 2}, shards*length)
	s.heartbeat = new(atomic.Uint64)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.drawIndices(ended, 0, 0); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v after the end of the context", err)
	}
	indicesOf(t, s, 0, 0)
	if held, beats := len(s.shards[0].perm), s.heartbeat.Load(); held > length/10 || beats < 2 {
		t.Errorf("the first step holds %d of %d places, after %d heartbeats", held, length, beats)
	}
	var want []int32
	for epoch := range uint64(2) {
		want = append(want, counter.Perm(counter.Key(3, counter.Order, epoch, 0), length)...)
	}
	for step := range s.Steps() {
		got, want := indicesOf(t, s, step, 0), want[step*perShard:][:perShard]
		if !slices.EqualFunc(got, want, func(a int, b int32) bool { return a == int(b) }) {
			t.Fatalf("step %d has the examples %v, want %v", step, got, want)
		}
	}
}

func checkEpochs(t *testing.T, p job.Program) {
	for _, c := range []struct{ examples, shards, perShard, perEpoch int }{{100, 4, 5, 5}, {17, 2, 8, 2}, {3, 5, 1, 1}, {1, 1, 9, 1}} {
		s := NewSampler(job.What{Seed: 3, Shards: c.shards, UsersPerShard: c.perShard, Epochs: 3, Program: p}, c.examples)
		if got := int(s.Steps()); got != 3*c.perEpoch {
			t.Errorf("%+v: %d steps, want %d", c, got, 3*c.perEpoch)
		}
		var epochs [][]int
		var ledger uint64
		for epoch := range 3 {
			var seen []int
			for k := range c.perEpoch {
				for shard := range c.shards {
					step := ringleader.Step(epoch*c.perEpoch + k)
					indices := indicesOf(t, s, step, ringleader.Shard(shard))
					if len(indices) > c.perShard {
						t.Fatalf("%+v: %d examples in a shard", c, len(indices))
					}
					seen, ledger = append(seen, indices...), ledger+Ledger(indices, step)
				}
			}
			epochs = append(epochs, slices.Clone(seen))
			slices.Sort(seen)
			for i, index := range seen {
				if i != index || len(seen) != c.examples {
					t.Fatalf("%+v: epoch %d has the examples %v", c, epoch, seen)
				}
			}
		}
		if c.examples > 10 && slices.Equal(epochs[0], epochs[1]) != (p.Shuffle == job.ShuffleNone) {
			t.Errorf("%+v: two epochs have the orders %v", c, epochs[:2])
		}
		if got, err := s.Audit(t.Context(), s.Steps()); err != nil || got != ledger {
			t.Errorf("%+v: audit %x, %v; want %x", c, got, err, ledger)
		}
	}
}

func indicesOf(t *testing.T, s *Sampler, step ringleader.Step, shard ringleader.Shard) []int {
	t.Helper()
	indices, err := s.drawIndices(t.Context(), step, shard)
	if err != nil {
		t.Fatal(err)
	}
	return indices
}

// TestBatchesOfATrainer: with what.program.nproc all batches are full, but those at an epoch's end.
func TestBatchesOfATrainer(t *testing.T) {
	for _, c := range []struct {
		processes int
		dropLast  bool
		want      []int // the sizes of the shards in an epoch of 23 examples
	}{
		{1, false, []int{4, 4, 4, 4, 4, 3, 0, 0}},
		{1, true, []int{4, 4, 4, 4, 4, 0, 0, 0}},
		{2, false, []int{4, 4, 4, 4, 4, 3, 0, 0}},
		{2, true, []int{4, 4, 4, 4}},
		{4, false, []int{4, 4, 4, 4, 2, 2, 2, 1}},
	} {
		p := job.Program{Shuffle: job.ShuffleAll, Processes: c.processes, DropLast: c.dropLast}
		s := NewSampler(job.What{Shards: 4, UsersPerShard: 4, Epochs: 1, Program: p}, 23)
		var sizes, all []int
		for place := range 4 * int(s.Steps()) {
			indices, err := s.drawIndices(t.Context(), ringleader.Step(place/4), ringleader.Shard(place%4))
			if err != nil {
				t.Fatal(err)
			}
			sizes, all = append(sizes, len(indices)), append(all, indices...)
		}
		if slices.Sort(all); !slices.Equal(sizes, c.want) || len(slices.Compact(slices.Clone(all))) != len(all) {
			t.Errorf("%+v: sizes %v, examples %v", c, sizes, all)
		}
	}
}
