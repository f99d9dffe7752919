package engine

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// jointPass is the joint loss in one pass over the shards: see training.Encoder.
type jointPass struct {
	adds     bool          // this member adds the joint loss's own gradient to the sum
	encoding time.Duration // of this member's shards
	done     chan struct{} // closed when the first lane has computed the loss, or given up
	// The fields below are set before done is closed.
	failed bool   // in an encoder or in the loss, so no shard has a gradient
	hash   uint64 // of the loss's result
}

// jointShard returns the shard that has the gradient of the joint loss's own parameters. Added to
// that of another shard, this gradient would be rounded together with it.
func (e *Engine) jointShard() ringleader.Shard { return ringleader.Shard(e.what.Shards) }

// terms returns the number of gradients in the sum of a step.
func (e *Engine) terms() int {
	if e.model.Joint {
		return e.what.Shards + 1
	}
	return e.what.Shards
}

// nameShard names a shard in an error.
func (e *Engine) nameShard(s ringleader.Shard) string {
	if s == e.jointShard() {
		return "the joint loss"
	}
	return fmt.Sprintf("shard %d", s)
}

// encodeShards encodes this member's shards, and gives the first lane the values of all shards.
// It returns nil if the model has no joint loss.
func (e *Engine) encodeShards(
	ctx context.Context, group *allreduce.Group, tr *exact.Trailer, shards []ringleader.Shard,
) (*jointPass, error) {
	if !e.model.Joint {
		return nil, nil
	}
	var mu sync.Mutex // of tr and e.failures
	parcels, began := make([]parcel, e.what.Shards), time.Now()
	living, end := WhileGroupLives(ctx, group)
	err := end(e.spreadShards(living, shards, func(l *lane, mine iter.Seq[ringleader.Shard], _ func() bool) error {
		for s := range mine {
			encoded, err := l.encoder.Encode(living, e.step, s)
			if err == nil {
				parcels[s] = newParcel(encoded)
				continue
			}
			if !training.IsJobError(err) {
				return adviseOnMemory(fmt.Errorf("shard %d: %w", s, err), e.model.ShardSettings)
			}
			mu.Lock()
			parcels[s] = failedParcel
			e.recordFailure(tr, s, err)
			mu.Unlock()
		}
		return nil
	}))
	if err != nil {
		return nil, err
	}
	j := &jointPass{adds: group.Rank() == 0, encoding: time.Since(began), done: make(chan struct{})}
	var encoded []string
	if encoded, j.failed, err = gatherParcels(ctx, group, e.step, encodedBucket, parcels); err != nil {
		return nil, fmt.Errorf("gather encoded values of the shards: %w", err)
	}
	e.lanes[0].encoder.SetEncoded(encoded)
	return j, nil
}

// awaitJoint computes the joint loss on the first lane, and makes the other lanes wait for it. add
// computes a shard and adds it to the sum.
func (e *Engine) awaitJoint(
	ctx context.Context, l *lane, j *jointPass, add func(ringleader.Shard) (shardResult, error),
) (err error) {
	if j == nil {
		return nil
	}
	if l.index > 0 {
		select {
		case <-j.done:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer close(j.done)
	if j.failed {
		return nil
	}
	var res shardResult
	if j.adds {
		res, err = add(e.jointShard())
	} else {
		res, err = l.computeShard(ctx, e, e.jointShard(), nil)
	}
	if j.failed = err != nil; !j.failed {
		j.hash = res.hash + hashResult(res.Result, 0)
	}
	if training.IsJobError(err) {
		return nil // the member that adds the gradient has recorded the same failure
	}
	return err
}

// compareJoint checks that all members have computed the same joint loss. A wrong one would reach
// all states through the slices of its member. The next generation repeats the step.
func (e *Engine) compareJoint(ctx context.Context, group *allreduce.Group, j *jointPass) error {
	if j == nil {
		return nil
	}
	tr := exact.NewTrailer(group.Size(), 1, 0)
	tr.SetDigest(group.Rank(), ringleader.Digest(j.hash))
	if err := SumTrailer(ctx, group, e.step, jointBucket, tr); err != nil {
		if open, ok := errors.AsType[*OpenComparison](err); ok {
			return open.Err // the states have been compared
		}
		return err
	}
	ranks := tr.Disagree()
	if len(ranks) == 0 {
		return nil
	}
	fault := &allreduce.Fault{How: fmt.Sprintf("joint losses differ at step %d", e.step+1)}
	if len(ranks) == group.Size() {
		fault.How += ", and no majority tells which is right"
	} else {
		fault.Culprit, fault.HasCulprit = ranks[0], true
	}
	return fault
}
