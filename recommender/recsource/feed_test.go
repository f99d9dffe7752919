package recsource

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

func planOf(step ringleader.Step, shards ...int) (plan []turn) {
	for _, step := range []ringleader.Step{step, step + 1} {
		for _, shard := range shards {
			plan = append(plan, turn{step, ringleader.Shard(shard)})
		}
	}
	return plan
}

// TestFeedReadsAhead: each batch but the first is ready before a lane asks for it, also in the next
// step, and none is read twice.
func TestFeedReadsAhead(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var read sync.Map
		f := &feed[turn]{depth: 2, read: func(into *turn, at turn) {
			if _, again := read.LoadOrStore(at, true); again {
				t.Errorf("%v is read again", at)
			}
		}}
		for step := range ringleader.Step(3) {
			f.expect(planOf(step, 4, 1, 7))
			for _, next := range planOf(step, 4, 1, 7)[:3] {
				if _, ready := read.Load(next); ready == (next == turn{0, 4}) {
					t.Errorf("%v is ready: %t", next, ready)
				}
				f.use(next, func(*turn) { synctest.Wait() })
			}
		}
	})
}

// TestFeedAfterWrongPlans draws regroupings, repeated and abandoned steps, and shards that no plan
// has. Each lane gets the turn that it asks for, in memory that nothing else writes.
func TestFeedAfterWrongPlans(t *testing.T) {
	const lanes, depth = 3, 4
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var reading atomic.Int32
		f := &feed[turn]{depth: depth, read: func(into *turn, at turn) {
			reading.Add(1)
			*into = at
			reading.Add(-1)
		}}
		step, shards := ringleader.Step(50), []int{0}
		for range 40 {
			if step += ringleader.Step(rng.IntN(4) - 1); rng.IntN(4) == 0 {
				shards = rng.Perm(8)[:1+rng.IntN(8)]
			}
			f.expect(planOf(step, shards...))
			asked := append(planOf(step, shards...)[:rng.IntN(len(shards)+1)], turn{step, ringleader.Shard(rng.IntN(9))})
			var all sync.WaitGroup
			for lane := range lanes {
				all.Go(func() {
					for i := lane; i < len(asked); i += lanes {
						f.use(asked[i], func(got *turn) {
							if f.awaitReads(); *got != asked[i] {
								t.Errorf("seed %d: got %v, want %v", seed, *got, asked[i])
							}
						})
					}
				})
			}
			all.Wait()
		}
		slots := 0
		if f.close(func(*turn) { slots++ }); slots > lanes+depth || reading.Load() != 0 {
			t.Errorf("seed %d: %d slots, and %d reads after the end", seed, slots, reading.Load())
		}
	}
}
