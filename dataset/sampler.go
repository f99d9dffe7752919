package dataset

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/job"
)

// Sampler determines the users of a shard at each step, and packs their windows. Its random numbers
// depend only on the job, the data, the step or epoch, and the shard or user. So the results do not
// depend on the caller, or on the order of calls.
type Sampler struct {
	d       *Dataset
	w       job.What
	horizon int64 // K, milliseconds
	shards  []shardOrder
}

// NewSampler returns a sampler without open shards. It reads no users.
func NewSampler(d *Dataset, w job.What) (*Sampler, error) {
	if d.meta.TrainableUsers == 0 {
		return nil, fmt.Errorf("sample %s: no user can train: of %d users, with hold-out %g, "+
			"none has a positive action after another one and before the cut",
			d.meta.Name, d.meta.Users, d.meta.Holdout)
	}
	w.Seed = w.DrawSeed()
	return &Sampler{d: d, w: w, horizon: daysToMS(w.Loss.HorizonDays), shards: make([]shardOrder, w.Shards)}, nil
}

// OpenShards loads the users of the shards that are not open yet. The users of a shard are
// neighbours in the order of the data set. Those train that have at least one valid end of a
// window.
func (s *Sampler) OpenShards(ctx context.Context, shards ...ringleader.Shard) error {
	return s.d.loadShards(ctx, s.w.Shards, shards, func(shard ringleader.Shard, from, to int) error {
		s.shards[shard].open(s, from, to)
		return nil
	})
}

// CloseOthers closes all shards but these, and unloads the users that only other shards need. No
// other method may run at the same time.
func (s *Sampler) CloseOthers(keep ...ringleader.Shard) error {
	return CloseShards(s.d, s.shards, keep)
}

// OpenAll opens all shards.
func (s *Sampler) OpenAll(ctx context.Context) error {
	for shard := range s.shards {
		if err := s.OpenShards(ctx, ringleader.Shard(shard)); err != nil {
			return err
		}
	}
	return nil
}

// Steps returns the number of steps of the job.
func (s *Sampler) Steps() ringleader.Step { return CountSteps(s.w, s.d.meta.TrainableUsers) }

// Shards returns the number of shards.
func (s *Sampler) Shards() int { return len(s.shards) }

// Batch fills b with the shard's data for a step. The first step is 0. The shard must be open.
// Several goroutines may call Batch at the same time with different batches. It allocates no memory
// once the buffers of b are large enough.
func (s *Sampler) Batch(b *Batch, step ringleader.Step, shard ringleader.Shard) {
	b.reset()
	b.Step, b.Shard = step, shard
	s.withVisits(step, shard, func(visits []visit) { b.visits = append(b.visits[:0], visits...) })
	for _, v := range b.visits {
		s.addWindow(b, v)
	}
	s.drawNegatives(b)
}

// addWindow packs the window of a visit, the positives after it, and the items of all positives of
// the user.
func (s *Sampler) addWindow(b *Batch, v visit) {
	q := s.d.Actions(int(v.user))
	n, end := countUntil(q.TimeMS, s.d.meta.CutMS), int(v.end)
	first := max(0, end+1-s.w.Model.Window)
	b.User = append(b.User, v.user)
	b.addTokens(&q, first, end+1)
	from, to := countUntil(q.TimeMS[:n], q.TimeMS[first]), countUntil(q.TimeMS[:n], q.TimeMS[end]+s.horizon)
	b.addPositives(&q, from, to, s.d.meta.Positive)
	b.OwnItem = s.d.meta.appendTrainableItems(b.OwnItem, q.TimeMS, q.Item, q.Action)
	b.OwnOffset = append(b.OwnOffset, int32(len(b.OwnItem)))
}

// drawNegatives draws the negatives: first from the items of the batch's users, then from the whole
// catalogue. An in-batch draw takes a user, then one of the user's items. So the probability of an
// item is its popularity, if all trainable users have valid ends.
func (s *Sampler) drawNegatives(b *Batch) {
	if len(b.User) == 0 {
		return
	}
	step, shard := uint64(b.Step), uint64(b.Shard)
	key := counter.Key(s.w.Seed, counter.InBatch, step, shard)
	for i := range s.w.Negatives.InBatch {
		u := counter.Below(key, uint64(2*i), len(b.User))
		from, to := b.OwnOffset[u], b.OwnOffset[u+1]
		b.Negative = append(b.Negative, b.OwnItem[int(from)+counter.Below(key, uint64(2*i+1), int(to-from))])
	}
	key = counter.Key(s.w.Seed, counter.Random, step, shard)
	for i := range s.w.Negatives.Random {
		b.Negative = append(b.Negative, int32(counter.Below(key, uint64(i), s.d.meta.Items)))
	}
}

// LogQ returns, by item, the log of the expected multiplicity in a shard's pool of negatives: Q(v)
// = N_in popularity(v) + N_random/|items|. An item that cannot be in the pool gets the smallest
// multiplicity of the other items, so that its score is corrected by a finite number.
func (s *Sampler) LogQ() []float32 {
	items := float64(s.d.meta.Items)
	q := make([]float64, s.d.meta.Items)
	least := math.Inf(1)
	for i, p := range s.d.Popularity() {
		q[i] = float64(float64(s.w.Negatives.InBatch)*float64(p)) + float64(s.w.Negatives.Random)/items
		if q[i] > 0 {
			least = min(least, q[i])
		}
	}
	out := make([]float32, len(q))
	for i, x := range q {
		if x == 0 {
			x = least
		}
		if !math.IsInf(x, 1) { // without a pool there is no correction
			out[i] = float32(math.Log(x))
		}
	}
	return out
}

// MeasureCrowded returns the share of an open shard's first 1,000 users whose own positives make up
// more than half of the negatives, in expectation.
func (s *Sampler) MeasureCrowded(shard ringleader.Shard) float64 {
	users, n, popularity := s.shards[shard].users, s.w.Negatives, s.d.Popularity()
	users = users[:min(len(users), 1000)]
	var own []int32
	crowded := 0.0
	for _, u := range users {
		q := s.d.Actions(int(u))
		own = s.d.meta.appendTrainableItems(own[:0], q.TimeMS, q.Item, q.Action)
		slices.Sort(own)
		masked := 0.0
		for _, item := range slices.Compact(own) {
			masked += float64(n.InBatch)*float64(popularity[item]) + float64(n.Random)/float64(s.d.meta.Items)
		}
		if 2*masked > float64(n.InBatch+n.Random) {
			crowded++
		}
	}
	return crowded / float64(max(1, len(users)))
}
