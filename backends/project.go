package backends

import (
	"context"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/project"
	"github.com/ringleader-dev/ringleader/internal/pyenv"
	"github.com/ringleader-dev/ringleader/job"
)

// pinProject stores the hashes of a project that runs in place, and takes over the versions of the
// run that the job resumes.
func (o Opener) pinProject(ctx context.Context, p *job.Program) error {
	if p.Project != "" {
		files, err := project.Collect(*p)
		if err != nil {
			return err
		}
		files.Describe(p)
	}
	if p.Environment != "" && p.Packages == "" && o.Resumed != "" {
		if earlier := o.readResumedProgram(ctx); hasSameRequirements(p, &earlier) {
			p.Packages = earlier.Packages
		}
	}
	return nil
}

// readResumedProgram returns the program of the run o.Resumed. It is empty if the run cannot be
// read, which FindResume reports.
func (o Opener) readResumedProgram(ctx context.Context) job.Program {
	store, dir, err := o.OpenRun(ctx, o.Resumed)
	if err != nil {
		return job.Program{}
	}
	defer store.Close()
	c := &Checkpoint{storeURL: store.URL()}
	read := func(dir string) (err error) {
		c.dir = dir
		if c.Manifest, _, err = checkpoints.ReadManifest(ctx, store, dir); err == nil {
			err = o.readJob(ctx, c)
		}
		return err
	}
	if dir != "" {
		_ = read(dir)
	} else {
		_, _ = checkpoints.ReadNewest(ctx, store, "", read)
	}
	return c.Job.What.Program
}

// hasSameRequirements tells whether no file has changed that may name packages.
func hasSameRequirements(a, b *job.Program) bool {
	if a.Environment == job.Inline {
		return b.Environment == job.Inline && pyenv.HasSameMetadata(a.Source, b.Source)
	}
	return a.Environment == b.Environment && !slices.ContainsFunc(project.ListChanged(a.Files, b.Files), pyenv.MayDefine)
}
