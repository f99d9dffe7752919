package worker

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/saver"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// obtainState gives the replica the state at the generation's first step: from the members that the
// leader names as holders, from a checkpoint, or from the job's seed. A state that this worker
// holds counts only if the leader names the worker. Otherwise the job may have gone back since, and
// may have come to the same step with another state.
func (g *generation) obtainState(ctx context.Context) error {
	r, step := g.replica, ringleader.Step(g.assign.ResumeStep)
	if g.assign.SeekAfter != nil && g.reportRescued(ctx) {
		return errFoundLater
	}
	if slices.Contains(g.assign.Holders, int32(g.rank)) && r.StateStep() == step {
		return nil
	}
	r.backlog = saver.Backlog{} // for the same reason
	r.agreement.ofState.Store(0)
	if len(g.assign.Holders) > 0 {
		return g.fetchState(ctx, step)
	}
	if g.assign.Restored {
		if err := g.seekLaterCheckpoints(ctx); err != nil {
			return err
		}
	}
	if g.assign.ResumeUrl != "" {
		return g.loadCheckpoint(ctx)
	}
	if step != 0 {
		return fmt.Errorf("generation %d resumes at step %d without a source for its state", g.assign.Generation, step)
	}
	err := r.InitialiseState()
	if failed, ok := errors.AsType[*training.JobError](err); ok && errors.Is(err, checkpoints.ErrDenied) {
		return g.blameSelf(failed.Err) // another worker may read what.start
	}
	return err
}

// prepareInit loads what the state at step 0 needs. That can take as long as opening the job, so it
// must happen while a request to regroup does not interrupt the member: see prepareReplica.
//
// It fails only if ctx has ended. After any other error InitialiseState tries once more, and its
// error decides what becomes of the job. Blaming the worker here would leave a job whose data has
// changed in the queue for ever.
func (a *agent) prepareInit(ctx context.Context, r *replica) error {
	if prepare := r.source.Model().PrepareInit; prepare != nil {
		if err := prepare(ctx); err != nil && ctx.Err() == nil {
			a.cfg.Log.Warn("loading the initial weights failed; trying once more", "job", r.id, "error", err)
		}
	}
	return context.Cause(ctx)
}

// loadCheckpoint loads and verifies the checkpoint that the generation resumes from. It reports a
// damaged checkpoint, so that the next generation resumes from an older one.
func (g *generation) loadCheckpoint(ctx context.Context) error {
	as := g.assign
	parent, dir := path.Split(as.ResumeUrl)
	store, err := g.agent.cfg.OpenStore(ctx, strings.TrimSuffix(parent, "/"))
	if err != nil {
		return fmt.Errorf("open store %s: %w", parent, err)
	}
	defer store.Close()
	st, manifest, err := checkpoints.Load(ctx, store, dir)
	if err == nil && int64(st.Step) != as.ResumeStep {
		err = fmt.Errorf("it is at step %d, the generation resumes at %d", st.Step, as.ResumeStep)
	}
	if err == nil {
		g.noteOtherClass(manifest)
		if err := g.checkConfirmed(ctx, store, dir, g.isFork(st)); err != nil {
			return err
		}
	}
	if err == nil && !g.isFork(st) {
		if err := g.checkHostOfCheckpoint(manifest); err != nil {
			return err
		}
		g.noteOtherNumerics(ctx, store, dir, manifest)
		if err := g.checkResumedFiles(ctx, store, dir, manifest); err != nil {
			return err
		}
		return g.replica.LoadState(st)
	}
	if err == nil {
		if err = g.forkCheckpoint(ctx, store, dir, st, manifest); !isOutOfReach(err) && !checkpoints.IsDamage(err) {
			return err
		}
	}
	err = fmt.Errorf("load checkpoint %s: %w", as.ResumeUrl, err)
	if isOutOfReach(err) {
		return g.blameSelf(err) // the checkpoint may be good, and another worker may load it
	}
	if ctx.Err() == nil {
		g.agent.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_CheckpointUnusable{CheckpointUnusable: &rpcpb.CheckpointUnusable{
			JobId: as.JobId, Generation: as.Generation, ResumeUrl: as.ResumeUrl, Error: err.Error()}}})
	}
	return err
}

func isOutOfReach(err error) bool {
	return errors.Is(err, checkpoints.ErrUnavailable) || errors.Is(err, checkpoints.ErrDenied) || errors.Is(err, checkpoints.ErrRefused)
}

// checkStoreMounted returns an error if the generation resumes from a checkpoint of its own store,
// and the store is empty. The store's disk is then probably not mounted on this machine. Without
// this check, the job would pass over all its checkpoints and begin again, on the wrong disk.
func (g *generation) checkStoreMounted(ctx context.Context) error {
	url := g.spec.How.Store
	if from, _ := path.Split(g.assign.ResumeUrl); len(g.assign.Holders) > 0 || from != strings.TrimRight(url, "/")+"/" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, g.storeLimit())
	defer cancel()
	store, err := g.agent.cfg.OpenStore(ctx, url)
	if err != nil {
		return fmt.Errorf("open store %s: %w", url, err)
	}
	defer store.Close()
	if found, err := checkpoints.List(ctx, store, ""); err != nil || len(found) > 0 {
		return nil // loadCheckpoint finds out whether the checkpoint is there
	}
	return fmt.Errorf("how.store %s is empty, but had checkpoints of this job; if its disk is not mounted, mount it; if they are lost, cancel the job and submit it again", url)
}
