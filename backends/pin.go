package backends

import (
	"context"
	"errors"
	"io"

	"github.com/ringleader-dev/ringleader/job"
)

// PinJob checks a job against its data, its store and the run that it resumes, as `ringleader job
// submit` does, and returns what the job lacks.
func (o Opener) PinJob(ctx context.Context, spec job.Spec, resume string) (job.Pin, error) {
	if spec.What.HasProgram() && !o.Programs {
		return job.Pin{}, errors.New("what.program: " + job.NoPrograms)
	}
	if _, err := o.PinData(ctx, &spec); err != nil {
		return job.Pin{}, err
	}
	if err := o.CheckOwner(ctx, spec.How.Store, spec.What.Digest()); err != nil {
		return job.Pin{}, err
	}
	from, err := o.FindResume(ctx, spec, resume, false, io.Discard)
	p := &spec.What.Program
	return job.Pin{
		DataDigest: spec.What.DataDigest, Examples: p.Examples, Numerics: p.Numerics, Shuffle: p.Shuffle,
		DataSample: p.DataSample, Start: spec.What.Start, ResumeURL: from.URL, ResumeStep: from.Step,
	}, err
}
