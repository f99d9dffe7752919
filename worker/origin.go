package worker

import (
	"context"
	"log/slog"
	"path"
	"slices"
	"strings"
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
