package local

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// errInterrupted says that the context of a run ended before its job.
var errInterrupted = errors.New("interrupted")

// cancelFinishing cancels an interrupted job whose final checkpoint the store refuses. Otherwise
// its workers would try to store the checkpoint for as long as they may.
func (r *run) cancelFinishing(ctx context.Context) {
	if r.job.State != rpcpb.JobState_JOB_STATE_FINISHING || r.job.ReasonDetail.GetCause() != history.CauseFinal {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), StopLimit/2)
	defer cancel()
	if _, err := r.cluster.Client.Control(ctx, r.job.Id, rpcpb.JobAction_JOB_ACTION_CANCEL); err != nil {
		r.show.Note("cancel the job: " + err.Error())
	}
}

// listLimit bounds how long an interrupted run looks for checkpoints. A person waits for it.
const listLimit = 3 * time.Second

// explainInterruption returns the error of an interrupted run whose workers have ended.
func (p *Plan) explainInterruption(ctx context.Context, report *Report) error {
	return exitcode.With(exitcode.Interrupted, p.addLastCheckpoint(ctx, report, errInterrupted))
}

// addLastCheckpoint completes the error of a run whose workers have ended before its job. The error
// says whether the store has a checkpoint to resume from, and the report gets the newest one.
func (p *Plan) addLastCheckpoint(ctx context.Context, report *Report, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), listLimit)
	defer cancel()
	var catalog *runstore.Catalog
	store, err := p.Opener.Stores.OpenStore(ctx, p.Job.How.Store)
	if err == nil {
		defer store.Close()
		catalog, err = runstore.Read(ctx, store)
	}
	switch {
	case err != nil:
		err = fmt.Errorf("%w; list checkpoints in %s: %w", cause, p.Job.How.Store, err)
	case catalog.Find(p.start.Origin) != nil:
		err = fmt.Errorf("%w; the last checkpoint is in %s", cause, p.Job.How.Store)
		dir := catalog.Find(p.start.Origin).Newest().Dir
		if m, _, unread := checkpoints.ReadManifest(ctx, store, dir); unread != nil {
			err = fmt.Errorf("%w; %w", err, unread)
		} else {
			err = fmt.Errorf("%w, at step %d", err, m.Step)
			if report.Steps > m.Step {
				p.Show.Note(fmt.Sprintf("steps %d to %d are not stored; the workers' logs say why", m.Step+1, report.Steps))
			}
			report.Steps = max(report.Steps, m.Step)
			report.StateDigest, report.Checkpoint = m.State.String(), open.JoinURL(p.Job.How.Store, dir)
		}
	default:
		err = fmt.Errorf("%w; there is no checkpoint in %s", cause, p.Job.How.Store)
	}
	return err
}
