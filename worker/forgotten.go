package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// A leader may not know the job that a worker trains, because a restore has forgotten the job, or
// because its owner has deleted it while the worker was cut off. Only the store's claim can tell.

var (
	errStoreGone   = errors.New("the store is no longer the job's")
	errNoDeletions = fmt.Errorf("%w: a job that the coordinators do not know deletes nothing", checkpoints.ErrDenied)
)

// saveForgotten stores the state of such a job as a draining worker does without a leader, and
// tells the leader what it must know to name the job. The leader's messages wait meanwhile.
func (a *agent) saveForgotten(ctx context.Context, id string) {
	g := a.recent
	if g == nil || g.as.JobId != id {
		return
	}
	a.stores.forgotten.Store(id, true)
	report := func(storedStep int64, err error) {
		m := &rpcpb.ForgottenJob{
			Id: id, Owner: g.as.Owner, Store: g.as.spec.How.Store, Program: g.as.spec.What.HasProgram(), StoredStep: storedStep,
		}
		if err != nil {
			m.Error = err.Error()
			m.StoreGone = errors.Is(err, errStoreGone)
		}
		a.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Forgotten{Forgotten: m}})
	}
	report(0, nil) // this process may die before it has stored the state
	a.leaveAfterStep()
	h := a.currentHolding()
	if err := a.storeForgotten(ctx, g, h); err != nil {
		a.cfg.Log.Error("the leader does not know the job, and its state is not stored", "job", id, "error", err)
		report(0, err)
		return
	}
	a.cfg.Log.Warn("the leader does not know the job; its state is stored", "job", id, "step", h.Step, "store", g.as.spec.How.Store)
	report(h.Step, nil)
}

// leaveAfterStep ends the running generation within the limit of a drain, and keeps the state.
func (a *agent) leaveAfterStep() {
	if a.running == nil {
		return
	}
	a.running.control.requestRegroup()
	select {
	case out := <-a.ended:
		a.reportLeaving(out)
	case <-time.After(cmp.Or(a.cfg.DrainLimit, defaultDrainLimit)):
		a.leaveAtDeadline()
	}
}

func (a *agent) storeForgotten(ctx context.Context, g *generation, h *rpcpb.Holding) error {
	// Unlike the saver, Use waits out a short outage.
	store := g.as.store(a.stores.openerFor(h.JobId))
	opened := make(chan error, 1)
	go func() {
		opened <- store.Use(ctx, func(ctx context.Context, store checkpoints.Store) error { return requireClaim(ctx, store, h.JobId) })
	}()
	select {
	case err := <-opened:
		if err != nil {
			return err
		}
	case <-time.After(2 * store.Limit): // a call to a file system may never return
		return fmt.Errorf("store %s does not answer", store.URL)
	}
	if h.Step <= 0 || a.replicaOf(h.JobId) != g.replica {
		return errors.New("the worker held no trained state")
	}
	if g.as.rank == 0 { // the scores may have missed the store during an outage
		a.curves.FlushInBackground(ringleader.JobID(h.JobId), g.curves.makeCurvesTarget(ringleader.Step(h.Step)))
	}
	return a.awaitStored(ctx, g, h)
}

// forgottenStore is the store of a forgotten job. It deletes nothing, and reads the claim before
// each write.
type forgottenStore struct {
	checkpoints.Store
	job string
}

// Put implements checkpoints.Store.
func (s forgottenStore) Put(ctx context.Context, name string, body io.ReadSeeker, size int64, sum []byte, ifAbsent bool) error {
	if err := requireClaim(ctx, s.Store, s.job); err != nil {
		return err
	}
	return s.Store.Put(ctx, name, body, size, sum, ifAbsent)
}

// Delete implements checkpoints.Store.
func (forgottenStore) Delete(context.Context, string) error { return errNoDeletions }

// requireClaim returns an error unless a store's claim names the job.
func requireClaim(ctx context.Context, store checkpoints.Store, id string) error {
	c, err := claim.Read(ctx, store)
	switch {
	case errors.Is(err, checkpoints.ErrNotExist):
		return fmt.Errorf("%w: it has no %s, so it may have been deleted", errStoreGone, claim.FileName)
	case err != nil:
		return err
	case c.Job != id:
		return fmt.Errorf("%w: its claim names %s", errStoreGone, c.Job)
	}
	return nil
}
