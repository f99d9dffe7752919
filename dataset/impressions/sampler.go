package impressions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// Sampler determines the ranking requests of a shard at each step. Its random numbers depend only
// on the job, the data, the step or epoch, and the shard or request.
type Sampler struct {
	reader *Reader
	w      job.What
	shards []shardExamples
}

// shardExamples are the requests of a shard that train.
type shardExamples struct {
	mu       sync.Mutex
	open     bool
	examples []Example
	dataset.EpochOrder
}

// CheckTrainable returns an error if no request of the log trains.
func (l *Log) CheckTrainable() error {
	if l.ranking.TrainRequests > 0 {
		return nil
	}
	return fmt.Errorf("sample %s: no request can train: there is none from %s to %s, or the users of all are held out",
		l.meta.Name, dataset.FormatTime(l.meta.WindowStartMS()), dataset.FormatTime(l.ranking.CutMS))
}

// NewSampler returns a sampler without open shards. It reads no requests.
func NewSampler(r *Reader, w job.What) *Sampler {
	w.Seed = w.DrawSeed()
	return &Sampler{reader: r, w: w, shards: make([]shardExamples, w.Shards)}
}

// OpenShards loads the users of some shards, and their training requests. A shard has the users of
// dataset.Sampler, and an equal part of the visitors.
func (s *Sampler) OpenShards(ctx context.Context, shards ...ringleader.Shard) error {
	l := s.reader.log
	for _, shard := range shards {
		o := &s.shards[shard]
		o.mu.Lock()
		isOpen := o.open
		o.mu.Unlock()
		if isOpen {
			continue
		}
		var all []Example
		for _, users := range l.meta.ListShardUsers(int(shard), s.w.Shards) {
			g, err := l.LoadRequests(ctx, users, l.meta.WindowStartMS(), l.ranking.CutMS)
			if err != nil {
				return err
			}
			examples, err := s.reader.Bind(ctx, g)
			if err != nil {
				return err
			}
			all = append(all, examples...)
		}
		o.mu.Lock()
		o.open, o.examples = true, all
		o.mu.Unlock()
	}
	return nil
}

// CloseOthers closes all shards but these, and unloads the users and requests that only other
// shards need. No other method may run at the same time.
func (s *Sampler) CloseOthers(keep ...ringleader.Shard) error {
	used := map[*part]bool{}
	for shard := range s.shards {
		if slices.Contains(keep, ringleader.Shard(shard)) {
			for _, x := range s.shards[shard].examples {
				used[x.part] = true
			}
		}
	}
	l := s.reader.log
	return errors.Join(dataset.CloseShards(l.data, s.shards, keep), l.unloadParts(used))
}

// Steps returns the number of steps of the job.
func (s *Sampler) Steps() ringleader.Step {
	return dataset.CountSteps(s.w, s.reader.log.ranking.TrainRequests)
}

// Batch fills b with the shard's requests for a step. The shard must be open. Several goroutines
// may call Batch at the same time with different batches.
func (s *Sampler) Batch(b *Batch, step ringleader.Step, shard ringleader.Shard) {
	b.Step, b.Shard = step, shard
	b.Reset()
	for _, x := range s.examplesOf(step, shard) {
		first := len(b.Labels)
		s.reader.AddExample(b, x, Showing{View: s.drawView(step, x), AsOf: x})
		for i := first; i < len(b.Labels); i++ {
			b.Labels[i] = hideHeldOut(b.Labels[i], x.TimeMS(), s.reader.log.ranking.LabelCutsMS)
		}
	}
}

// examplesOf returns the requests of a step. In an epoch of the shard each request is trained once,
// in a random order. The last step of an epoch may have fewer requests.
func (s *Sampler) examplesOf(step ringleader.Step, shard ringleader.Shard) (examples []Example) {
	o, perStep := &s.shards[shard], s.w.UsersPerShard
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.open {
		panic(fmt.Sprintf("impressions: shard %d is not open", shard))
	}
	if len(o.examples) == 0 {
		return nil
	}
	k := o.SeekStep(&s.w, step, shard, len(o.examples))
	for _, i := range o.Perm[k*perStep : min((k+1)*perStep, len(o.examples))] {
		examples = append(examples, o.examples[i])
	}
	return examples
}

// drawView draws what a request does not know in one step: the actions of some hours, the newest
// counts, and some items. A ranker that always knows everything fails when its data comes late.
func (s *Sampler) drawView(step ringleader.Step, x Example) View {
	serial := x.part.serial[x.index]
	mask := counter.Key(s.w.Seed, counter.Mask, uint64(step), serial)
	v := View{KnownMS: x.TimeMS(), MaskMS: int64(counter.Unit(mask, 0) * s.w.Ranker.MaskHours * 60 * 60 * 1000)}
	if s.reader.isHourly {
		key := counter.Key(s.w.Seed, counter.Staleness, uint64(step), serial)
		v.KnownMS = drawKnownTime(key, x.TimeMS())
		v.hiddenKey = counter.At(key, 1) | 1
	}
	return v
}

// LedgerOf returns the number that the requests of a batch add to the ledger.
func (s *Sampler) LedgerOf(b *Batch) (sum uint64) {
	for _, serial := range b.Request {
		sum += exact.LedgerHash(serial, b.Step)
	}
	return sum
}

// Audit computes from the data what the ledger of a job must be after a number of steps. It loads
// all requests that train.
func (l *Log) Audit(ctx context.Context, w job.What, steps ringleader.Step) (ledger uint64, err error) {
	blind := &Packer{encoding: &dataset.Encoding{}} // the ledger needs no input of a ranker
	reader, err := l.NewReader(blind, recspec.NoUserVector)
	if err != nil {
		return 0, err
	}
	s := NewSampler(reader, w)
	return dataset.SumLedger(ctx, len(s.shards), steps, s.OpenShards, func(step ringleader.Step, shard ringleader.Shard) (sum uint64) {
		for _, x := range s.examplesOf(step, shard) {
			sum += exact.LedgerHash(x.part.serial[x.index], step)
		}
		return sum
	})
}
