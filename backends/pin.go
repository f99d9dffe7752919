package backends

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/pins"
	"github.com/ringleader-dev/ringleader/job"
)

// PinJob checks a job against its data, its store and the run that it resumes, as `ringleader job
// submit` does, and returns what the job lacks.
func (o Opener) PinJob(ctx context.Context, spec job.Spec, resume string) (job.Pin, error) {
	return o.OpenJob(ctx, job.PinRequest{Spec: spec, Resume: resume})
}

// OpenJob is PinJob, also for forks and with a log.
func (o Opener) OpenJob(ctx context.Context, r job.PinRequest) (job.Pin, error) {
	spec := r.Spec
	o.Log, o.Resumed, o.Forks = r.Log, r.Resume, r.Fork
	if spec.What.HasProgram() && !o.Programs {
		return job.Pin{}, errors.New("what.program: " + job.NoPrograms)
	}
	// The variables of this process must not stand in for the secrets of another person's job.
	secrets, err := job.SelectSecrets(spec.How.Secrets, r.Secrets.Map())
	if err != nil {
		return job.Pin{}, err
	}
	o.Environment = slices.Concat(o.Environment, secrets.Entries())
	m, err := o.PinData(ctx, &spec)
	if err != nil {
		return job.Pin{}, err
	}
	if err := o.CheckStore(ctx, spec); err != nil {
		return job.Pin{}, err
	}
	var notes strings.Builder
	from, err := o.FindResume(ctx, spec, r.Resume, r.Fork, &notes)
	if r.Log != nil {
		for _, note := range slices.Concat(m.Notes(), slices.Collect(strings.Lines(notes.String()))) {
			r.Log.Info(strings.TrimSpace(note))
		}
	}
	pin := pins.Of(spec.What, from.URL, from.Step)
	pin.Notes = strings.Join(m.Notes(), "\n")
	if err == nil {
		pin.File, err = DescribeProgram(m).PackParts(&spec.What)
	}
	return pin, err
}
