package worker

import (
	"context"
	"log/slog"
	"math"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/saver"
)

// chooseStart looks for an earlier attempt in the store of a job that has no generation yet.
func (a *agent) chooseStart(ctx context.Context, spec job.Spec, m *rpcpb.Prepare, answer *rpcpb.Prepared) error {
	// A worker that the store refuses altogether must not decide for those that can read it.
	if err := a.probeStore(ctx, spec.How); err != nil {
		return err
	}
	request := job.PinRequest{Spec: spec, Resume: m.ResumeUrl, Fork: m.Fork, Names: readStartNames(m.Start)}
	pin, earlier, err := a.cfg.ChooseStart(ctx, request, ringleader.Step(m.ResumeStep))
	if err != nil {
		return err
	}
	if pin.Continues && a.hasWritten(ctx, m.JobId, spec.How, path.Base(pin.ResumeURL)) {
		// The job's record is from a backup, and seekLaterCheckpoints gives it all that it has
		// stored.
		pin, earlier = job.Pin{Origin: pin.Origin}, nil
	}
	for note := range strings.Lines(pin.Notes) {
		a.sendNote(ringleader.JobID(m.JobId), strings.TrimSpace(note))
	}
	answer.ResumeUrl, answer.ResumeStep, answer.Continues = pin.ResumeURL, int64(pin.ResumeStep), pin.Continues
	answer.Start = &rpcpb.StartChoice{Origin: []byte(pin.Origin)}
	for _, f := range earlier {
		answer.Start.Earlier = append(answer.Start.Earlier, &rpcpb.CheckpointInfo{Step: int64(f.Step), Directory: f.Dir})
	}
	return nil
}

// hasWritten tells whether a job is known to have written a checkpoint of its store.
func (a *agent) hasWritten(ctx context.Context, id string, how job.How, dir string) (has bool) {
	store := saver.Store{URL: how.Store, Open: a.cfg.OpenStore, Limit: time.Duration(how.Deadlines.Store)}
	err := store.UseOnce(ctx, func(ctx context.Context, store checkpoints.Store) error {
		lists, err := written.Read(ctx, store)
		has = err == nil && slices.Contains(lists.Writers(dir, 0), id)
		return err
	})
	return err == nil && has
}

func readStartNames(r *rpcpb.StartRequest) *job.StartNames {
	if r == nil {
		return nil
	}
	return &job.StartNames{ResumeName: r.ResumeName, StartName: r.StartName, Key: r.Key, FromScratch: r.FromScratch, Continues: r.Continues}
}

// originWriter adds the origin of the run to a generation's checkpoints.
type originWriter struct {
	origin *checkpoints.Origin             // nil: the leader knows none
	files  job.StoredFiles                 // of the job
	end    atomic.Pointer[checkpoints.End] // for the final checkpoint
	// The leader has said that the last evaluation has passed. Only rank 0 knows that by itself.
	hasPassed atomic.Bool
}

// writeOrigin records the run in the checkpoint in dir.
func (g *generation) writeOrigin(ctx context.Context, store checkpoints.Store, dir string, final bool) error {
	w := &g.origins
	if w.origin == nil {
		return nil
	}
	origin := *w.origin
	origin.Files = w.files
	step, _ := checkpoints.StepOfDir(dir)
	origin.LastAgreement = min(g.replica.agreement.ofState.Load(), int64(step))
	if end := w.end.Load(); final && end != nil {
		origin.End = new(*end)
		origin.End.Failed = g.mayFailEvaluation(dir)
	}
	return checkpoints.WriteOrigin(ctx, store, dir, origin)
}

// mayFailEvaluation reports whether a required evaluation of the final checkpoint has failed, or
// may have as far as this member knows.
func (g *generation) mayFailEvaluation(dir string) bool {
	if !g.spec.How.Evaluate.Required {
		return false
	}
	if g.rank != 0 {
		return !g.origins.hasPassed.Load()
	}
	step, _ := checkpoints.StepOfDir(dir)
	return g.evaluator.findReport(step).GetError() != ""
}

// newRetire returns saver.Config.Retire for a job's run. The function outlives its generation.
func newRetire(origin *checkpoints.Origin, log *slog.Logger) func(context.Context, checkpoints.Store, string) error {
	return func(ctx context.Context, store checkpoints.Store, dir string) error {
		whyKept, err := runstore.Retire(ctx, store, dir, origin)
		if whyKept != "" {
			log.Info("retention keeps a checkpoint", "directory", dir, "reason", whyKept)
		}
		return err
	}
}

// recordEnd keeps the result of a replica that has reached the job's last step.
func (w *originWriter) recordEnd(r *replica, stoppedEarly bool) {
	end := &checkpoints.End{Complete: stoppedEarly || r.StateStep() >= r.LastStep(0)}
	if r.lossStep > 0 && r.lossStep == r.StateStep() && !math.IsNaN(r.loss) && !math.IsInf(r.loss, 0) {
		end.Loss = new(r.loss)
	}
	w.end.Store(end)
}

// reportRecordedEnd gives the leader the recorded loss of a job that an earlier attempt has
// finished, since no step will report one. The final checkpoint waits for it as for an evaluation.
func (g *generation) reportRecordedEnd() {
	as, total := g.assign, g.replica.Scalars()
	if g.rank != 0 || as.ResumeUrl == "" || as.ResumeStep != int64(g.replica.StateStep()) {
		return
	}
	p := &rpcpb.Progress{
		JobId: as.JobId, Generation: as.Generation, Step: as.ResumeStep, Steps: int64(g.countSteps()),
		Users: total.Users, Tokens: total.Tokens, TimeMs: time.Now().UnixMilli(),
	}
	store := saver.Store{URL: g.spec.How.Store, Open: g.agent.cfg.OpenStore, Limit: g.storeLimit()}
	g.evaluator.start(func() {
		// The job also ends without its loss.
		_ = store.UseOnce(g.ctx, func(ctx context.Context, store checkpoints.Store) error {
			origin, err := checkpoints.ReadOrigin(ctx, store, path.Base(as.ResumeUrl))
			if origin != nil && origin.End != nil && origin.End.Loss != nil {
				p.Loss = *origin.End.Loss
				g.agent.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Progress{Progress: p}})
			}
			return err
		})
	})
}
