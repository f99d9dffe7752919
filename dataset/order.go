package dataset

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/counter"
)

// visit is a user's training in one epoch: with the window that ends with action end.
type visit struct{ user, end int32 }

// shardOrder determines the step at which each user of a shard is trained. In an epoch of the shard
// each user is trained once. The order is a random permutation in blocks of steps. Within a block,
// each step gets users with long windows and users with short ones, so that all shards have about
// as many tokens at a step: a step takes as long as its slowest shard.
type shardOrder struct {
	mu    sync.Mutex
	users []int32 // that train; nil before the shard is open
	EpochOrder
	first  ringleader.Step // of the block; -1 without a block
	visits []visit         // of the block, step by step
	sizes  []sizedVisit
	ends   []int32
	loads  []stepTokens
}

// open finds the users from..to-1 that train, unless it has done so.
func (o *shardOrder) open(s *Sampler, from, to int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.users != nil {
		return
	}
	o.users, o.first = make([]int32, 0, to-from), -1
	for u := from; u < to; u++ {
		o.ends = s.findEnds(o.ends, u)
		if len(o.ends) > 0 {
			o.users = append(o.users, int32(u))
		}
	}
}

// findEnds replaces ends by those at which a window of the user may end; see validEnds.
func (s *Sampler) findEnds(ends []int32, user int) []int32 {
	q := s.d.Actions(user)
	n := countUntil(q.TimeMS, s.d.meta.CutMS)
	ends = validEnds(ends[:0], q.TimeMS[:n], q.Action[:n], s.d.meta.Positive, s.horizon)
	if hours := s.w.Loss.PauseHours; hours > 0 {
		ends = keepBeforePauses(ends, q.TimeMS, int64(math.Round(hours*(dayMS/24))))
	}
	if s.w.Loss.FullWindows {
		return keepFullWindows(ends, s.w.Model.Window)
	}
	return ends
}

// sizedVisit is a visit with its number of tokens.
type sizedVisit struct {
	visit
	tokens int
}

// stepTokens is the number of tokens of a step of the block.
type stepTokens struct{ step, tokens int }

// blockUsers is the approximate number of users in a block. Drawing the windows of 1,024 users
// takes milliseconds.
const blockUsers = 1024

// withVisits calls use with the visits of a step. They are valid until use returns; other calls for
// the same shard wait until then.
func (s *Sampler) withVisits(step ringleader.Step, shard ringleader.Shard, use func([]visit)) {
	o, perStep := &s.shards[shard], s.w.UsersPerShard
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.users == nil {
		panic(fmt.Sprintf("dataset: shard %d is not open", shard))
	}
	if len(o.users) == 0 {
		use(nil)
		return
	}
	k := o.SeekStep(&s.w, step, shard, len(o.users))
	from, until := findBlock(k, len(o.users), perStep)
	if first := step - ringleader.Step(k-from); o.first != first {
		o.first, o.sizes = first, o.sizes[:0]
		for _, i := range o.Perm[from*perStep : min(until*perStep, len(o.users))] {
			u := o.users[i]
			end, tokens := o.drawWindow(s, u, s.d.UserHash(int(u)), o.epoch)
			o.sizes = append(o.sizes, sizedVisit{visit{u, end}, tokens})
		}
		o.dealVisits(perStep)
	}
	at := (k - from) * perStep
	use(o.visits[at:min(at+perStep, len(o.visits))])
}

// findBlock returns the steps from..until-1 of the block that has step k of an epoch. An epoch's
// last step may have fewer users, and is then a separate block.
func findBlock(k, users, perStep int) (from, until int) {
	full := users / perStep
	if k >= full {
		return k, k + 1
	}
	steps := max(1, blockUsers/perStep)
	from = k / steps * steps
	return from, min(from+steps, full)
}

// drawWindow draws a window of the user with the given hash: all valid ends have the same
// probability. The drawn number counts from the oldest end.
func (o *shardOrder) drawWindow(s *Sampler, user int32, hash uint64, epoch int64) (end int32, tokens int) {
	o.ends = s.findEnds(o.ends, int(user))
	k := counter.Below(counter.Key(s.w.Seed, counter.Window, uint64(epoch), hash), 0, len(o.ends))
	end = o.ends[len(o.ends)-1-k] // ends are newest first
	return end, min(int(end)+1, s.w.Model.Window)
}

// dealVisits distributes the drawn visits over the block's steps. It gives one visit to each step,
// the longest to the step with the fewest tokens, and repeats this until all visits have a step.
// Equal visits keep the order in which they were drawn.
func (o *shardOrder) dealVisits(perStep int) {
	n := len(o.sizes)
	o.visits = slices.Grow(o.visits[:0], n)[:n]
	slices.SortStableFunc(o.sizes, func(a, b sizedVisit) int { return cmp.Compare(b.tokens, a.tokens) })
	o.loads = o.loads[:0]
	for step := range max(1, n/perStep) {
		o.loads = append(o.loads, stepTokens{step: step})
	}
	for i, v := range o.sizes {
		if i%len(o.loads) == 0 {
			slices.SortFunc(o.loads, func(a, b stepTokens) int {
				return cmp.Or(cmp.Compare(a.tokens, b.tokens), cmp.Compare(a.step, b.step))
			})
		}
		l := &o.loads[i%len(o.loads)]
		l.tokens += v.tokens
		o.visits[l.step*perStep+i/len(o.loads)] = v.visit
	}
}
