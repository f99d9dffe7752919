package worker

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// beginDraining tells the gang, or the leader if no generation is running, that this worker leaves.
// The leader then releases the worker, or has the worker store its state if no other worker holds
// the state.
func (a *agent) beginDraining() {
	if a.draining.Swap(true) {
		return
	}
	if a.running != nil {
		a.cfg.Log.Info("draining: leaving after the current step")
		a.running.control.requestDrain()
	} else if h := a.currentHolding(); h != nil {
		a.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Holding{Holding: h}})
	}
}

// leaveAtDeadline ends the wait of a draining worker for its generation, or for the leader.
// mayStore is true if the worker has given up a step or an evaluation, and should wait until the
// leader says whether its state must be stored.
func (a *agent) leaveAtDeadline() (mayStore bool) {
	g := a.running
	if g == nil {
		return false
	}
	g.control.leave(errDrained) // a fault to the other members, so they do not wait for this one
	a.reportLeaving(<-a.ended)
	return !g.as.StoreOnly
}

func (a *agent) reportStoring() {
	if a.cfg.Storing != nil {
		a.cfg.Storing()
	}
}

// rescueState stores the state of a worker that ends although no leader has released it: the
// coordinators may have got the same signal. The job's next gang finds the checkpoint in the store.
func (a *agent) rescueState(ctx context.Context) {
	g, h := a.recent, a.currentHolding()
	if g == nil || h.GetStep() <= 0 || a.replicaOf(h.JobId) != g.replica {
		return
	}
	log := a.cfg.Log.With("job", h.JobId, "step", h.Step, "store", g.as.spec.How.Store)
	if err := a.awaitStored(ctx, g, h); err != nil {
		log.Error("leaving with a state that is not stored: unless another worker has it, the steps since the last checkpoint are lost", "error", err)
		return
	}
	log.Info("leaving without an answer from a leader; the state is stored")
}

// awaitStored calls storeHolding, and tells the worker's supervisor meanwhile that it needs time.
func (a *agent) awaitStored(ctx context.Context, g *generation, h *rpcpb.Holding) error {
	stored := make(chan error)
	go func() { stored <- g.storeHolding(ctx, h) }()
	for tick := time.Tick(time.Second); ; {
		select {
		case <-tick:
			a.reportStoring()
		case err := <-stored:
			return err
		}
	}
}

// storeHolding stores the state with which this member has left the generation, and its backlog.
func (g *generation) storeHolding(ctx context.Context, h *rpcpb.Holding) error {
	r, step := g.replica, ringleader.Step(h.Step)
	if h.Digest == "" || h.OpenDigest != "" || len(h.Doubted) > 0 {
		return errors.New("only a leader could tell whether this state is right")
	}
	digest := r.FullDigest()
	if dir := checkpoints.Dir(step, digest); r.backlog.Stored == dir || g.as.ResumeUrl == strings.TrimRight(g.as.spec.How.Store, "/")+"/"+dir {
		return nil
	}
	if err := r.CheckMemory(); err != nil {
		return err
	}
	if g.as.StoreOnly && r.backlog.Failure != nil {
		return r.backlog.Failure // it has just tried for as long as it may
	}
	st, err := r.Snapshot(nil)
	if err != nil {
		return err
	}
	g.inheritance.storing.Store(h.Step)
	s := g.newSaver(ctx, noGang{})
	defer s.Close()
	r.backlog.Failure = nil
	s.AdoptBacklog(r.backlog)
	return s.SaveAlone(step, digest, func() (*checkpoints.State, error) { return st, nil })()
}

// noGang is the saver.Gang of a worker that has left. No leader hears of its checkpoint: members
// that still hold a state come first, since they can compare theirs.
type noGang struct{}

func (noGang) Tell(*rpcpb.AttachRequest) {}
func (noGang) Abort(error)               {}
