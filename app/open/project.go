package open

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/job/project/pyenv"
)

// pinProject stores the hashes of a project that runs in place, and takes over the versions of the
// run that the job resumes or finds in its store. It returns that project, or nil.
func (j Opening) pinProject(ctx context.Context, spec *job.Spec) (files *project.Project, err error) {
	p := &spec.What.Program
	if p.Project != "" {
		files, err = project.CollectFrom(j.Copy, *p)
		if err != nil {
			return nil, err
		}
		files.Describe(p)
	}
	if run := cmp.Or(j.Resumed, spec.How.Store); p.Environment != "" && run != "" {
		earlier, err := j.readEarlierJob(ctx, j.Opener.Stores, run)
		if err != nil {
			return nil, err
		}
		if hasSameRequirements(p, &earlier.Program) {
			p.Packages = cmp.Or(p.Packages, earlier.Program.Packages)
		}
	}
	return files, nil
}

// hasSameRequirements tells whether no file has changed that may name packages.
func hasSameRequirements(a, b *job.Program) bool {
	return a.Environment == b.Environment && a.Extras == b.Extras && a.Groups == b.Groups && pyenv.HasSameMetadata(a.Source, b.Source) &&
		!slices.ContainsFunc(project.ListChanged(a.Files, b.Files), pyenv.MayDefine)
}

// noteUnusedLock returns a note if "uv run" would use a lock file that the job leaves behind. To
// use it would change the packages, and so the bits, of job files that exist.
func noteUnusedLock(p *job.Program) []string {
	if p.Environment != job.Inline || p.HasProject() {
		return nil
	}
	if _, err := os.Stat(p.File + ".lock"); err != nil {
		return nil
	}
	return []string{fmt.Sprintf("%s.lock is not used: without a project, the environment %s resolves the versions anew; "+
		"what.program.environment: %[1]s.lock installs those of the lock file", filepath.Base(p.File), job.Inline)}
}
