package worker

import (
	"context"
	"errors"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/engine"
)

// A verdict on the members' states may reach only some of them. So each member reports all that it
// knows when it leaves, and the leader decides whose state counts
// (coordinator/schedule/holders.go).

// describeHolding returns what this member knows about its own state and the others', after the
// generation has ended with err. It drops a state that it knows to be of no use.
func (g *generation) describeHolding(err error) *rpcpb.Holding {
	h := &rpcpb.Holding{JobId: g.assign.JobId, Generation: g.assign.Generation, Step: int64(engine.NoState), Left: true}
	if fault, ok := errors.AsType[*allreduce.Fault](err); ok {
		for _, rank := range fault.Diverged {
			h.Doubted = append(h.Doubted, int32(rank))
		}
	}
	if d, ok := errors.AsType[*dispute](err); ok {
		h.Dispute = d.toProto()
	}
	if open, ok := errors.AsType[*engine.OpenComparison](err); ok && len(h.Doubted) == 0 {
		h.OpenDigest = open.Digest.String()
	}
	if g.replica == nil {
		return h
	}
	if g.holdsUncomparedCopy() {
		g.replica.DropState()
	}
	if g.isWorthHashing() {
		g.hashHolding(h)
	}
	h.Step = int64(g.replica.StateStep())
	return h
}

// holdsUncomparedCopy tells whether this member has copied the state from holders that have not
// compared theirs yet. As a holder of the next generation it would be a second vote for one of
// them.
func (g *generation) holdsUncomparedCopy() bool {
	as := g.assign
	return !g.stage.hasJoined() && len(as.Holders) > 1 && !slices.Contains(as.Holders, int32(g.rank)) &&
		g.replica.StateStep() == ringleader.Step(as.ResumeStep)
}

// isWorthHashing tells whether this member has a state that it can read, and that a leader will
// hear of.
func (g *generation) isWorthHashing() bool {
	cause := context.Cause(g.ctx)
	return engine.Fenced && g.replica.StateStep() != engine.NoState && g.replica.DeviceError() == nil &&
		!errors.Is(cause, errReleased) && !errors.Is(cause, errSuperseded) && !errors.Is(cause, errStopping)
}

// hashHolding adds the digest of the state. If the state is not the one that this member wrote, the
// member drops it and names itself.
func (g *generation) hashHolding(h *rpcpb.Holding) {
	g.replica.WatchMemory(true) // until the next generation joins its ring
	digest := g.replica.Digest()
	err := g.replica.CheckMemory()
	if err == nil {
		h.Digest = digest.String()
		return
	}
	g.agent.cfg.Log.Warn("state dropped", "job", h.JobId, "error", err)
	g.replica.DropState()
	h.Doubted = append(h.Doubted, int32(g.rank))
}
