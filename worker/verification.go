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

// verifiesStep tells whether two members compute each shard of the present step. All members get
// the same answer.
func (g *generation) verifiesStep() bool {
	every := ringleader.Step(g.spec.How.Verify.Every)
	return every > 0 && g.size > 1 && (g.replica.StateStep()+1)%every == 0
}

// verifyGradients has each member compute the shards of the member before it, and compares the
// hashes. A wrong gradient reaches all states, so a comparison of states does not find it. The
// gradients have not been applied yet: after a difference, the next generation repeats the step.
func (g *generation) verifyGradients(ctx context.Context) error {
	first := g.replica.ShardHashes()
	second, err := g.recomputeShards(ctx, 1, nil)
	if err != nil {
		return err
	}
	for i, hashes := range [][]int64{first, second} {
		if err := g.group.SumInt64(ctx, g.replica.StateStep(), hashBucket+uint32(i), hashes); err != nil {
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
		g.recordAgreement()
		return nil
	}
	third, err := g.recomputeShards(ctx, 2, differ)
	if err != nil {
		return err
	}
	if err := g.group.SumInt64(ctx, g.replica.StateStep(), hashBucket+2, third); err != nil {
		return err
	}
	s := differ[0]
	return g.blameForGradient(ctx, s, first[s], second[s], third[s])
}

// recomputeShards computes the shards of the member that is `before` ranks before this one. If
// among is not nil, it computes only the shards that are in among.
func (g *generation) recomputeShards(ctx context.Context, before int, among []ringleader.Shard) ([]int64, error) {
	shards := g.shardsOf(before)
	if among != nil {
		shards = slices.DeleteFunc(shards, func(s ringleader.Shard) bool { return !slices.Contains(among, s) })
	}
	ctx, end := engine.WhileGroupLives(ctx, g.group)
	if err := g.replica.source.OpenShards(ctx, shards...); err != nil {
		return nil, end(err)
	}
	hashes, err := g.replica.RecomputeShards(ctx, shards)
	return hashes, end(err)
}

// shardsOf returns the shards of the member that is `before` ranks before this one.
func (g *generation) shardsOf(before int) []ringleader.Shard {
	return convertShards(g.assign.Members[(int(g.rank)+before*(g.size-1))%g.size].Shards)
}

// convertShards returns the shards of a message.
func convertShards(numbers []int32) []ringleader.Shard {
	shards := make([]ringleader.Shard, len(numbers))
	for i, n := range numbers {
		shards[i] = ringleader.Shard(n)
	}
	return shards
}

// blameForGradient returns a fault that names the member whose gradient of a shard is wrong. first
// is the hash of the shard's owner, second and third are those of the two members after the owner.
// In a gang of two the third hash is the owner's again, and can only show that the first was wrong.
func (g *generation) blameForGradient(ctx context.Context, s ringleader.Shard, first, second, third int64) error {
	owner := slices.IndexFunc(g.assign.Members, func(m *rpcpb.Member) bool { return slices.Contains(m.Shards, int32(s)) })
	fault := &allreduce.Fault{How: fmt.Sprintf("gradients of shard %d differ at step %d", s, g.replica.StateStep()+1)}
	switch {
	case third == second:
		fault.Culprit, fault.HasCulprit = ringleader.Rank(owner), true
	case third == first && g.size > 2:
		fault.Culprit, fault.HasCulprit = ringleader.Rank((owner+1)%g.size), true
	default:
		fault.How += ", and no majority tells which is right"
		if g.spotChecks.isOn {
			return cmp.Or(g.judgeRepeatedDifference(ctx, owner), error(fault))
		}
	}
	return fault
}
