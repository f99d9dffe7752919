package dataset

import (
	"context"
	"runtime"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
)

// Ledger returns the number that a shard adds to the ledger at a step.
func (s *Sampler) Ledger(step ringleader.Step, shard ringleader.Shard) (sum uint64) {
	s.withVisits(step, shard, func(visits []visit) {
		for _, v := range visits {
			sum += exact.LedgerHash(s.d.UserHash(int(v.user)), step)
		}
	})
	return sum
}

// LedgerOf returns the number that the users of a batch add to the ledger. It is equal to Ledger,
// unless the batch has changed.
func (s *Sampler) LedgerOf(b *Batch) (sum uint64) {
	for _, u := range b.User {
		sum += exact.LedgerHash(s.d.UserHash(int(u)), b.Step)
	}
	return sum
}

// Audit computes from the data what the ledger must be after a number of steps. It opens all
// shards.
func (s *Sampler) Audit(ctx context.Context, steps ringleader.Step) (uint64, error) {
	return SumLedger(ctx, len(s.shards), steps, s.OpenShards, s.Ledger)
}

// SumLedger opens each shard, and adds its numbers of all steps.
func SumLedger(
	ctx context.Context, shards int, steps ringleader.Step,
	open func(context.Context, ...ringleader.Shard) error, number func(ringleader.Step, ringleader.Shard) uint64,
) (uint64, error) {
	var ledger atomic.Uint64
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(runtime.GOMAXPROCS(0))
	for shard := range ringleader.Shard(shards) {
		group.Go(func() error {
			if err := open(ctx, shard); err != nil {
				return err
			}
			for step := range steps {
				if err := ctx.Err(); err != nil {
					return err
				}
				ledger.Add(number(step, shard))
			}
			return nil
		})
	}
	err := group.Wait()
	return ledger.Load(), err
}
