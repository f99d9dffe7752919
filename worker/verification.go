package worker

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/engine"
)

// verifier has a second member compute each shard, as how.verify asks.
type verifier struct {
	as      *assignment
	replica *replica
	group   *allreduce.Group
	judge   interface {
		recordAgreement()
		judgeRepeatedDifference(ctx context.Context, owner int) error
	}
}

// verifyGradients has each member compute the shards of the member before it, and compares the
// hashes. A wrong gradient reaches all states, so a comparison of states does not find it. The
// gradients have not been applied yet: after a difference, the next generation repeats the step.
func (v *verifier) verifyGradients(ctx context.Context) error {
	first := v.replica.ShardHashes()
	second, err := v.recomputeShards(ctx, 1, nil)
	if err != nil {
		return err
	}
	for i, hashes := range [][]int64{first, second} {
		if err := v.group.SumInt64(ctx, v.replica.StateStep(), hashBucket+uint32(i), hashes); err != nil {
			return err
		}
	}
	var differ []ringleader.Shard
	for s := range first {
		if first[s] != second[s] {
			differ = append(differ, ringleader.Shard(s))
		}
	}
	if len(differ) == 0 {
		v.judge.recordAgreement()
		return nil
	}
	third, err := v.recomputeShards(ctx, 2, differ)
	if err != nil {
		return err
	}
	if err := v.group.SumInt64(ctx, v.replica.StateStep(), hashBucket+2, third); err != nil {
		return err
	}
	s := differ[0]
	return v.blameForGradient(ctx, s, first[s], second[s], third[s])
}

// recomputeShards computes the shards of the member that is `before` ranks before this one. If
// among is not nil, it computes only the shards that are in among.
func (v *verifier) recomputeShards(ctx context.Context, before int, among []ringleader.Shard) ([]int64, error) {
	shards := v.as.shardsOf(before)
	if among != nil {
		shards = slices.DeleteFunc(shards, func(s ringleader.Shard) bool { return !slices.Contains(among, s) })
	}
	ctx, end := engine.WhileGroupLives(ctx, v.group)
	if err := v.replica.source.OpenShards(ctx, shards...); err != nil {
		return nil, end(err)
	}
	hashes, err := v.replica.RecomputeShards(ctx, shards)
	return hashes, end(err)
}

// blameForGradient returns a fault that names the member whose gradient of a shard is wrong. first
// is the hash of the shard's owner, second and third are those of the two members after the owner.
// In a gang of two the third hash is the owner's again, and can only show that the first was wrong.
func (v *verifier) blameForGradient(ctx context.Context, s ringleader.Shard, first, second, third int64) error {
	owner := slices.IndexFunc(v.as.Members, func(m *rpcpb.Member) bool { return slices.Contains(m.Shards, int32(s)) })
	fault := &allreduce.Fault{How: fmt.Sprintf("gradients of shard %d differ at step %d", s, v.replica.StateStep()+1)}
	switch {
	case third == second:
		fault.Culprit, fault.HasCulprit = ringleader.Rank(owner), true
	case third == first && v.as.size > 2:
		fault.Culprit, fault.HasCulprit = ringleader.Rank((owner+1)%v.as.size), true
	default:
		fault.How += ", and no majority tells which is right"
		return cmp.Or(v.judge.judgeRepeatedDifference(ctx, owner), error(fault))
	}
	return fault
}
