package dataset

import (
	"context"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
)

func stepOf(i int) ringleader.Step   { return ringleader.Step(i) }
func shardOf(i int) ringleader.Shard { return ringleader.Shard(i) }

func TestShardsDivideTheUsers(t *testing.T) {
	d := randomDataset(1, 400)
	s := sampler(t, d, what(7, 8))
	var have, want []int32
	end, least, most := d.meta.HeldoutUsers, math.MaxInt, 0
	for shard := range 7 {
		from, to := d.meta.shardUsers(shard, 7)
		if from != end {
			t.Errorf("shard %d begins at user %d, want %d", shard, from, end)
		}
		end, least, most = to, min(least, to-from), max(most, to-from)
		have = append(have, s.shards[shard].users...)
	}
	if most-least > 1 || end != d.meta.Users {
		t.Errorf("shards of %d to %d users up to user %d: want a difference of at most 1, up to %d", least, most, end, d.meta.Users)
	}
	for u := range d.Users() {
		q := d.User(u)
		if !HeldoutID(q.ID, d.meta.Holdout) && len(bruteEnds(q, d.meta.CutMS, daysToMS(9), d.meta.Positive)) > 0 {
			want = append(want, int32(u))
		}
	}
	if !slices.Equal(have, want) || len(want) < 100 {
		t.Errorf("%d users train, want %d", len(have), len(want))
	}
}

func TestAnEpochVisitsEveryUserOnce(t *testing.T) {
	w := what(5, 7)
	s := sampler(t, randomDataset(2, 333), w)
	for shard := range w.Shards {
		users := s.shards[shard].users
		perEpoch := (len(users) + w.UsersPerShard - 1) / w.UsersPerShard
		var orders [3][]int32
		for epoch := range 3 {
			for k := range perEpoch {
				var visited []int32
				s.withVisits(stepOf(epoch*perEpoch+k), shardOf(shard), func(visits []visit) {
					for _, v := range visits {
						visited = append(visited, v.user)
					}
				})
				if full := k < perEpoch-1; len(visited) > w.UsersPerShard || full && len(visited) != w.UsersPerShard {
					t.Errorf("step %d, shard %d: %d users of %d", k, shard, len(visited), w.UsersPerShard)
				}
				orders[epoch] = append(orders[epoch], visited...)
			}
			if !slices.Equal(slices.Sorted(slices.Values(orders[epoch])), users) {
				t.Errorf("shard %d, epoch %d: visited %v, want each of %v once", shard, epoch, orders[epoch], users)
			}
		}
		if slices.Equal(orders[0], orders[1]) || slices.Equal(orders[1], orders[2]) {
			t.Error("two epochs have the same order")
		}
	}
}

// TestStepsHaveLikeManyTokens: steps have about the same number of tokens. With a random order,
// these steps would differ by more than a tenth.
func TestStepsHaveLikeManyTokens(t *testing.T) {
	w := what(3, 16)
	s := sampler(t, randomDataset(9, 1500), w)
	var b Batch
	for shard := range w.Shards {
		full := len(s.shards[shard].users) / w.UsersPerShard
		least, most, sum := math.MaxInt, 0, 0
		for k := range full {
			s.Batch(&b, stepOf(k), shardOf(shard))
			n := len(b.Item)
			least, most, sum = min(least, n), max(most, n), sum+n
		}
		if full < 10 || 20*(most-least)*full > sum {
			t.Errorf("shard %d: %d steps of %d to %d tokens: want at least 10, and a twentieth of the mean between them at most", shard, full, least, most)
		}
	}
}

// snapshot copies the content of a batch.
func snapshot(b *Batch) Batch {
	c := *b
	c.visits = nil
	v := reflect.ValueOf(&c).Elem()
	for i := range v.NumField() {
		if f := v.Field(i); f.Kind() == reflect.Slice && f.CanSet() {
			f.Set(reflect.AppendSlice(reflect.MakeSlice(f.Type(), 0, f.Len()), f))
		}
	}
	return c
}

func TestBatchesDoNotDependOnWhoAsksWhenAndInWhichOrder(t *testing.T) {
	d := randomDataset(4, 200)
	w := what(6, 5)
	const steps = 20
	want := map[[2]int]Batch{}
	s := sampler(t, d, w)
	var b Batch
	for step := range steps {
		for shard := range w.Shards {
			s.Batch(&b, stepOf(step), shardOf(shard))
			want[[2]int{step, shard}] = snapshot(&b)
		}
	}
	other := sampler(t, d, w)
	var wg sync.WaitGroup
	for g := range 4 {
		wg.Go(func() {
			var b Batch
			for i := range steps * w.Shards {
				// 7, 9, 11, 13: some skip steps, all change between epochs
				i = (i*(2*g+7) + g) % (steps * w.Shards)
				key := [2]int{i / w.Shards, i % w.Shards}
				other.Batch(&b, stepOf(key[0]), shardOf(key[1]))
				if got := snapshot(&b); !reflect.DeepEqual(got, want[key]) {
					t.Errorf("step %d, shard %d: differs", key[0], key[1])
				}
			}
		})
	}
	wg.Wait()
	changed := w
	changed.Seed++
	sampler(t, d, changed).Batch(&b, 0, 0)
	if reflect.DeepEqual(snapshot(&b).User, want[[2]int{0, 0}].User) {
		t.Error("another seed gives the same users")
	}
}

func TestBatchDoesNotAllocate(t *testing.T) {
	d := randomDataset(6, 300)
	s := sampler(t, d, what(3, 8))
	var b Batch
	run := func() {
		for step := range 40 {
			for shard := range 3 {
				s.Batch(&b, stepOf(step), shardOf(shard))
			}
		}
	}
	if n := testing.AllocsPerRun(3, run); n != 0 { // AllocsPerRun calls run once before it counts
		t.Errorf("%g allocations, want none after the first run", n)
	}
}

func TestLedger(t *testing.T) {
	d := randomDataset(8, 150)
	w := what(4, 6)
	s := sampler(t, d, w)
	var b Batch
	var sum uint64
	for shard := range w.Shards { // not in the order of Audit
		for step := range 25 {
			s.Batch(&b, stepOf(step), shardOf(shard))
			if s.LedgerOf(&b) != s.Ledger(stepOf(step), shardOf(shard)) {
				t.Fatalf("step %d, shard %d: batch and formula differ", step, shard)
			}
			for _, u := range b.User {
				sum += exact.LedgerHash(d.UserHash(int(u)), stepOf(step))
			}
		}
	}
	got, err := s.Audit(context.Background(), 25)
	if err != nil || got != sum {
		t.Errorf("audit %x, %v: want %x", got, err, sum)
	}
	if early, _ := s.Audit(context.Background(), 24); early == sum {
		t.Error("a step more does not change the ledger")
	}
	// The ledger changes if the same users train at other steps, or one user twice and another
	// never.
	s.Batch(&b, 0, 0)
	shifted := b
	shifted.Step = 1
	if s.LedgerOf(&shifted) == s.LedgerOf(&b) {
		t.Error("the ledger does not tell steps apart")
	}
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err := s.Audit(ended, 5); err == nil {
		t.Error("audit goes on after its context's end")
	}
}

func TestSamplerWithoutUsers(t *testing.T) {
	d := randomDataset(1, 50)
	d.meta.TrainableUsers = 0
	if _, err := NewSampler(d, what(2, 2)); err == nil || !strings.Contains(err.Error(), "no user can train") {
		t.Errorf("got %v, want an error that says that no user can train", err)
	}
}

func TestHoldoutIsAFunctionOfIDAndFraction(t *testing.T) {
	held, n := 0, 20000
	for u := range n {
		id := string(rune('a'+u%26)) + string(rune('A'+u/26%26)) + string(rune('0'+u/676))
		small, large := HeldoutID(id, .1), HeldoutID(id, .25)
		if small && !large {
			t.Fatalf("%q is held out at .1 and not at .25", id)
		}
		if large {
			held++
		}
	}
	if share := float64(held) / float64(n); math.Abs(share-.25) > .02 {
		t.Errorf("%.3f are held out, want .25", share)
	}
	if HeldoutID("x", 0) {
		t.Error("held out at 0")
	}
}
