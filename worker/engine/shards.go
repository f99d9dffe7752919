package engine

import (
	"context"
	"iter"
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/exact"
	"github.com/ringleader-dev/ringleader/training"
)

// computeShards adds the gradients of the shards to the lanes' sums, and writes the results of the
// shards to the trailer. When ctx ends, it leaves shards unfinished.
func (e *Engine) computeShards(ctx context.Context, tr *exact.Trailer, shards []ringleader.Shard) error {
	var mu sync.Mutex // of tr, e.shardHashes, e.extras and e.failures
	clear(e.shardHashes)
	clear(e.extras)
	e.failures = map[ringleader.Shard]error{}
	return e.spreadShards(ctx, shards, func(l *lane, mine iter.Seq[ringleader.Shard], isLast func() bool) error {
		defer e.sum.finishLane(l)
		summer, err := e.beginSummer(ctx, l)
		if err != nil {
			return err
		}
		for s := range mine {
			var res shardResult
			if summer != nil {
				res, err = e.addToSummer(ctx, summer, s)
			} else {
				res, err = l.addShard(ctx, e, s, isLast)
			}
			failed := training.IsJobError(err)
			if err != nil && !failed {
				return err
			}
			mu.Lock()
			if failed {
				tr.MarkFailed(s)
				e.failures[s] = err
			} else {
				recordShard(tr, s, res)
				e.shardHashes[s], e.extras[s] = int64(res.hash), res.Extra
				e.positions[s] = res.Position
			}
			mu.Unlock()
		}
		if summer != nil {
			return e.takeFromSummer(ctx, l, summer)
		}
		return nil
	})
}

func recordShard(tr *exact.Trailer, s ringleader.Shard, res shardResult) {
	tr.AddUsers(int64(res.Examples))
	tr.AddValidUsers(int64(res.Count))
	tr.AddTokens(int64(res.Tokens))
	tr.AddLedger(res.Ledger)
	tr.AddLoss(s, res.Loss)
	if res.nan >= 0 {
		tr.MarkNaN(s, res.nan)
	}
	if res.overflow >= 0 {
		tr.MarkOverflow(s, res.overflow)
	}
}

// ShardHashes returns the hashes of the gradients that this member has computed in the present
// step, by shard; 0 for the other shards.
func (e *Engine) ShardHashes() []int64 { return slices.Clone(e.shardHashes) }

// RecomputeShards computes shards once more, for the state before the update, and returns their
// hashes as ShardHashes does.
func (e *Engine) RecomputeShards(ctx context.Context, shards []ringleader.Shard) ([]int64, error) {
	hashes := make([]int64, len(e.shardHashes))
	return hashes, e.spreadShards(ctx, shards, func(l *lane, mine iter.Seq[ringleader.Shard], _ func() bool) error {
		for s := range mine {
			hash, err := l.recomputeShard(ctx, e, s)
			if err != nil {
				return err
			}
			hashes[s] = int64(hash)
		}
		return nil
	})
}
