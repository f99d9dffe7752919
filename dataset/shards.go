package dataset

import (
	"context"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/job"
)

// shardUsers returns the users from..to-1 of a shard. The sizes of two shards differ by at most
// one.
func (m *Meta) shardUsers(shard, shards int) (from, to int) {
	part := m.ListShardUsers(shard, shards)[0]
	return part.From, part.To
}

// ListShardUsers returns the users of a shard, as its part of each range of users.
func (m *Meta) ListShardUsers(shard, shards int) (parts []UserRange) {
	for _, r := range m.ListUserRanges() {
		users := r.To - r.Training
		from := r.Training + shard*users/shards
		parts = append(parts, UserRange{from, from, r.Training + (shard+1)*users/shards})
	}
	return parts
}

// loadShards loads the users of some shards, and calls open with the users from..to-1 of each.
func (d *Dataset) loadShards(
	ctx context.Context, shards int, some []ringleader.Shard, open func(shard ringleader.Shard, from, to int) error,
) error {
	for _, shard := range some {
		from, to := d.meta.shardUsers(int(shard), shards)
		if err := d.Load(ctx, from, to); err != nil {
			return err
		}
		if err := open(shard, from, to); err != nil {
			return err
		}
	}
	return nil
}

// CloseShards clears the shards of a sampler that are not in keep, and unloads their users.
func CloseShards[T any](d *Dataset, shards []T, keep []ringleader.Shard) error {
	for shard := range shards {
		if !slices.Contains(keep, ringleader.Shard(shard)) {
			clear(shards[shard : shard+1])
		}
	}
	return d.unloadFiles(func(first, end int) bool {
		return slices.ContainsFunc(keep, func(shard ringleader.Shard) bool {
			parts := d.meta.ListShardUsers(int(shard), len(shards))
			return slices.ContainsFunc(parts, func(r UserRange) bool { return first < r.To && r.From < end })
		})
	})
}

// CountEpochSteps returns the steps of an epoch over a number of users or requests: as many as a
// shard needs on average to train each of them once.
func CountEpochSteps(w job.What, trainable int) int64 {
	perStep := w.Shards * w.UsersPerShard
	return int64((trainable + perStep - 1) / perStep)
}

// CountSteps returns the steps of a job that trains a number of users or requests.
func CountSteps(w job.What, trainable int) ringleader.Step {
	if w.Epochs > 0 {
		return ringleader.Step(w.Epochs * CountEpochSteps(w, trainable))
	}
	return ringleader.Step(w.Steps)
}

// EpochOrder is the random order of a shard's users, or requests, in an epoch.
type EpochOrder struct {
	epoch int64
	Perm  []int32 // nil before the first step
}

// SeekStep makes o the order of the epoch in which a shard with n users or requests makes a step.
// It returns the number of the step in that epoch.
func (o *EpochOrder) SeekStep(w *job.What, step ringleader.Step, shard ringleader.Shard, n int) int {
	perEpoch := int64((n + w.UsersPerShard - 1) / w.UsersPerShard)
	if epoch := int64(step) / perEpoch; o.Perm == nil || o.epoch != epoch {
		key := counter.Key(w.Seed, counter.Order, uint64(epoch), uint64(shard))
		o.epoch, o.Perm = epoch, counter.Permute(o.Perm, key, n)
	}
	return int(int64(step) % perEpoch)
}
