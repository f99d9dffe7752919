package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// clearJob checks the places that a job names, and claims its store. It comes before the worker
// reads or writes anything for the job, however the job was submitted. A refusal is a
// *training.JobError. opened is false while the spec lacks its digests. A nil clearance means that
// there is nothing to check.
func (a *agent) clearJob(ctx context.Context, id string, spec job.Spec, c *rpcpb.Clearance, opened bool) error {
	if a.cfg.Unconfined != nil && c.GetLimited() && spec.What.HasProgram() {
		return a.cfg.Unconfined // the worker does not rely on the leader for this limit
	}
	var err error
	if c != nil {
		limit := time.Duration(spec.How.Deadlines.Store)
		if !c.Limited {
			limit = min(limit, probeLimit)
		}
		limited, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		err = a.claimStore(limited, id, spec, c, opened)
	}
	switch {
	case claim.IsRefusal(err), errors.Is(err, checkpoints.ErrOtherJob):
		return &training.JobError{Err: err}
	case (errors.Is(err, checkpoints.ErrUnavailable) || errors.Is(err, claim.ErrUnreadable)) && c.Limited:
		return err // the store may be another person's
	case err != nil: // probeStore decides whether the job can train without this store
		a.cfg.Log.Warn("claim the store of the job", "job", id, "error", err)
	}
	a.lines.unbar(id)
	return nil
}

func (a *agent) claimStore(ctx context.Context, id string, spec job.Spec, c *rpcpb.Clearance, opened bool) error {
	guard := claim.Guard{
		Person: claim.Person{Name: c.Holder.GetOwner(), Limited: c.Limited, Team: c.Team},
		Stores: place.Of(c.Stores), Private: a.cfg.Private, IsCheckpoint: checkpoints.IsDir, List: a.listFiles,
		Open: func(ctx context.Context, url string) (object.Store, error) { return a.cfg.OpenStore(ctx, url) },
	}
	named := claim.Places{Store: spec.How.Store}
	if !c.Stored {
		named.Resume, named.Start, named.Data = c.ResumeUrl, spec.What.Start.From, spec.What.Data
	}
	verdict, err := guard.Check(ctx, named)
	if err != nil {
		return err
	}
	own := claim.Claim{Holder: readHolder(c.Holder), Job: id, Ancestors: verdict.Ancestors}
	for _, h := range c.Ancestors {
		own.Ancestors = append(own.Ancestors, readHolder(h))
	}
	store, err := a.cfg.OpenStore(ctx, spec.How.Store)
	if err == nil {
		defer store.Close()
		fits := func() (bool, error) {
			found, err := checkpoints.List(ctx, store, "")
			switch {
			case errors.Is(err, checkpoints.ErrDenied): // workers need not be allowed to list
				return true, nil
			case len(found) == 0 || !opened || a.cfg.CheckStore == nil:
				return len(found) == 0, err
			}
			return true, a.cfg.CheckStore(ctx, spec)
		}
		err = claim.Taking{Person: guard.Person, Claim: own, Guest: c.Guest, Fits: fits}.Take(ctx, store)
	}
	if err != nil {
		return fmt.Errorf("how.store %s: %w", spec.How.Store, err)
	}
	// The coordinators warn of their own --stores, and may not see other folders.
	if at := place.Of(spec.How.Store); opened && !c.Stored && !at.Within(guard.Stores) && at.IsOpenToAll() {
		text := fmt.Sprintf("all users of a worker's machine can read how.store %s, with the weights, logs and outputs; "+
			"want chmod o-rwx on it or on a folder above it", at)
		a.cfg.Log.Warn(text, "job", id)
		a.sendNote(ringleader.JobID(id), text)
	}
	return nil
}

func readHolder(h *rpcpb.Holder) claim.Holder {
	return claim.Holder{Owner: h.GetOwner(), Queue: h.GetQueue()}
}

// listFiles returns the names of the files below a URL.
func (a *agent) listFiles(ctx context.Context, url string) (names []string, _ error) {
	store, err := a.cfg.OpenStore(ctx, url)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	files, err := store.List(ctx, "")
	for _, f := range files {
		names = append(names, f.Name)
	}
	return names, err
}
