package open

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/pins"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// ReadStoredRun returns the job of a checkpoint, and its stored files for JobOptions.Copy.
// They are nil if set asks for today's files, by changing the program's file, text or project.
func (o Opener) ReadStoredRun(ctx context.Context, set []string, r StartRequest) (_ job.Spec, _ *project.Copy, notes []string, _ error) {
	spec, c, notes, err := o.readStoredJob(ctx, set, r)
	if err != nil {
		return spec, nil, nil, err
	}
	now, was := &spec.What.Program, &c.Job.What.Program
	if now.File != was.File || now.Source != was.Source || now.Project != was.Project || now.Include != was.Include {
		return spec, nil, notes, nil
	}
	files, warnings, err := o.Stores.ReadCopy(ctx, c)
	for _, warning := range warnings {
		o.Stores.printNote(warning) // at once, since it may explain why the program does not load
	}
	if files != nil {
		files.Record.OnCluster = false // the new job's leader decides that
	}
	return spec, files, notes, err
}

func (o Opener) readStoredJob(ctx context.Context, set []string, r StartRequest) (_ job.Spec, _ *Checkpoint, notes []string, _ error) {
	run := r.Resume
	c, err := o.Stores.PeekResumed(ctx, run, r.Store)
	if r.Store != "" {
		// surveyStore reports a store's errors.
		own, _ := o.Stores.PeekResumed(ctx, r.Store, r.Store)
		if c == nil || own != nil && o.isReplaced(ctx, c, own, r) {
			c = own
		}
	}
	if c == nil {
		return job.Spec{}, nil, nil, fmt.Errorf("--resume %s: %w", run, err)
	}
	if c.Job.What.HasProgram() && !o.Programs {
		return job.Spec{}, nil, nil, exitcode.With(exitcode.Usage, fmt.Errorf("--resume %s: its job has a program, "+
			"which is code of those who trained it; run it with --allow-programs, or name a job file", run))
	}
	o.Stores.preferProjectCopy(ctx, c)
	spec, was := c.Job, &c.Job.What
	w, p := &spec.What, &spec.What.Program
	spec.How.Store, spec.How.Secrets, spec.How.StopAt = "", "", 0
	kept := &rpcpb.Prepared{StartFrom: w.Start.From, StartState: w.Start.State, Shuffle: p.Shuffle, ProgramHost: p.Host}
	if p.Archive != "" {
		kept.Files = project.WithImports(p.Files, nil)
	}
	pins.Complete(w, kept)
	here, err := os.Getwd()
	if err == nil {
		err = job.SetIn(&spec, here, set...)
	}
	if w.Start.From != was.Start.From && w.Start.State == was.Start.State {
		w.Start.State = ""
	}
	if err == nil && p.File != was.Program.File && p.Source == was.Program.Source {
		p.Source = ""
		err = readSource(&spec)
	}
	if err != nil {
		return job.Spec{}, nil, nil, exitcode.With(exitcode.Input, fmt.Errorf("job of %s: %w", c.URL, err))
	}
	if c.Job.How.Secrets != "" && spec.How.Secrets == "" {
		notes = append(notes, "how.secrets is not inherited from the stored job; if the program needs secrets, name yours with --set how.secrets=[NAME]")
	}
	return spec, c, notes, nil
}

// isReplaced reports whether the run of own began with the same request, at a time when the name of
// its source stood for another job.
func (o Opener) isReplaced(ctx context.Context, source, own *Checkpoint, r StartRequest) bool {
	store, dir, err := o.Stores.reopenCheckpoint(ctx, own)
	if err != nil {
		return false
	}
	defer store.Close()
	origin, _ := checkpoints.ReadOrigin(ctx, store, dir) // a damaged origin counts as none
	if origin == nil || r.FromScratch || origin.Fork != r.Fork || origin.Resume != strings.TrimRight(cmp.Or(r.ResumeName, r.Resume), "/") {
		return false
	}
	// The job digest does not cover the files of a project.
	return origin.Source.Job != source.Manifest.Job.String() ||
		origin.Source.State != source.Manifest.State.String() && own.Job.What.Program.Files != source.Job.What.Program.Files
}

// FindAssignedStore returns the how.store that some values of --set assign, or "".
func FindAssignedStore(set []string) (url string) {
	for _, assignment := range set {
		if value, found := strings.CutPrefix(assignment, "how.store="); found {
			url = value
		}
	}
	return url
}
