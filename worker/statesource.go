package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/saver"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// stateSource chooses where a member gets the state with which its generation begins.
type stateSource struct {
	as      *assignment
	replica *replica
	holders interface {
		fetchState(context.Context, ringleader.Step) error
	}
	checkpoint interface{ loadCheckpoint(context.Context) error }

	// for checkpoints that the leader does not know
	end     lastStepper
	open    storeOpener
	stores  jobStoreOpener
	records interface {
		completeStore(context.Context, checkpoints.Store) error
		inherited() *rpcpb.Inheritance
	}
	leader leaderLink
	log    *slog.Logger
}

// obtainState gives the replica the state at the generation's first step: from the members that the
// leader names as holders, from a checkpoint, or from the job's seed. A state that this worker
// holds counts only if the leader names the worker. Otherwise the job may have gone back since, and
// may have come to the same step with another state.
func (s *stateSource) obtainState(ctx context.Context) error {
	r, step := s.replica, ringleader.Step(s.as.ResumeStep)
	if s.as.SeekAfter != nil && s.reportRescued(ctx) {
		return errFoundLater
	}
	if s.as.isHolder() && r.StateStep() == step {
		return nil
	}
	r.backlog = saver.Backlog{} // for the same reason
	r.agreement.ofState.Store(0)
	if len(s.as.Holders) > 0 {
		return s.holders.fetchState(ctx, step)
	}
	if s.as.Restored {
		if err := s.seekLaterCheckpoints(ctx); err != nil {
			return err
		}
	}
	if s.as.ResumeUrl != "" {
		return s.checkpoint.loadCheckpoint(ctx)
	}
	if step != 0 {
		return fmt.Errorf("generation %d resumes at step %d without a source for its state", s.as.Generation, step)
	}
	err := r.InitialiseState()
	if failed, ok := errors.AsType[*training.JobError](err); ok && errors.Is(err, checkpoints.ErrDenied) {
		return s.as.blameSelf(failed.Err) // another worker may read what.start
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
