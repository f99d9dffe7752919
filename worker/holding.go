package worker

import (
	"context"
	"errors"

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
func (e *ending) describeHolding(err error) *rpcpb.Holding {
	h := &rpcpb.Holding{JobId: e.as.JobId, Generation: e.as.Generation, Step: int64(engine.NoState), Left: true}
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
	if e.replica == nil {
		return h
	}
	if e.holdsUncomparedCopy() {
		e.replica.DropState()
	}
	if e.isWorthHashing() {
		e.hashHolding(h)
	}
	h.Step = int64(e.replica.StateStep())
	return h
}

// holdsUncomparedCopy tells whether this member has copied the state from holders that have not
// compared theirs yet. As a holder of the next generation it would be a second vote for one of
// them.
func (e *ending) holdsUncomparedCopy() bool {
	as := e.as
	return !e.control.stage.hasJoined() && len(as.Holders) > 1 && !as.isHolder() &&
		e.replica.StateStep() == ringleader.Step(as.ResumeStep)
}

// isWorthHashing tells whether this member has a state that it can read, and that a leader will
// hear of.
func (e *ending) isWorthHashing() bool {
	cause := context.Cause(e.control.ctx)
	return engine.Fenced && e.replica.StateStep() != engine.NoState && e.replica.DeviceError() == nil &&
		!errors.Is(cause, errReleased) && !errors.Is(cause, errSuperseded) && !errors.Is(cause, errStopping)
}

// hashHolding adds the digest of the state. If the state is not the one that this member wrote, the
// member drops it and names itself.
func (e *ending) hashHolding(h *rpcpb.Holding) {
	e.replica.WatchMemory(true) // until the next generation joins its ring
	digest := e.replica.Digest()
	err := e.replica.CheckMemory()
	if err == nil {
		h.Digest = digest.String()
		return
	}
	e.cfg.Log.Warn("state dropped", "job", h.JobId, "error", err)
	e.replica.DropState()
	h.Doubted = append(h.Doubted, int32(e.as.rank))
}
