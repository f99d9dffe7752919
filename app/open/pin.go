package open

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/pins"
)

// OpenJob checks a job against its data, its store and the run that it resumes.
func (o Opener) OpenJob(ctx context.Context, r job.PinRequest) (job.Pin, error) {
	spec := r.Spec
	o.Log = r.Log
	if spec.What.HasProgram() && !o.Programs {
		return job.Pin{}, errors.New("what.program: " + job.NoPrograms)
	}
	// The variables of this process must not stand in for the secrets of another person's job.
	secrets, err := job.SelectSecrets(spec.How.Secrets, r.Secrets.Map())
	if err != nil {
		return job.Pin{}, err
	}
	o.Environment = slices.Concat(o.Environment, secrets.Entries())
	var notes strings.Builder
	starter := Starter{Opener: o, JobOptions: JobOptions{files: r.Files}}
	m, from, err := starter.OpenAtStart(ctx, &spec, newStartRequest(r), &notes)
	if m == nil && objection.List(err) != nil && IsOutOfReach(err) {
		return job.Pin{}, errors.New(err.Error()) // another worker may open the job
	} else if m == nil {
		return job.Pin{}, err
	}
	if err := o.Stores.CheckStore(ctx, spec); err != nil {
		return job.Pin{}, o.Stores.BlameHost(ctx, err, spec.What, DescribeProgram(m), spec.How.Store)
	}
	if r.Log != nil {
		for _, note := range slices.Concat(m.Notes(), slices.Collect(strings.Lines(notes.String()))) {
			r.Log.Info(strings.TrimSpace(note))
		}
	}
	pin := pins.Of(spec.What, from.URL, from.Step)
	if opened := DescribeProgram(m); opened != nil {
		pin.HostProbe = opened.HostProbe
	}
	pin.Continues, pin.Notes = from.Continues, strings.Join(slices.Concat(m.Notes(), from.Notes, from.Warnings), "\n")
	if err == nil {
		pin.File, err = DescribeProgram(m).PackParts(&spec.What)
	}
	return pin, err
}

// PinStart is ChooseStart for the first worker of a submitted job. Whoever opened the job has
// checked r.Resume, which is a checkpoint at the given step, or empty. PinStart also returns
// FindEarlier.
func (o Opener) PinStart(ctx context.Context, r job.PinRequest, step ringleader.Step) (job.Pin, []checkpoints.Found, error) {
	starter := Starter{Opener: o}
	s, err := starter.surveyStore(ctx, r.Spec, newStartRequest(r))
	if err != nil {
		return job.Pin{}, nil, err
	}
	start, err := starter.followRule(ctx, r.Spec, s, func() (Resume, error) { return Resume{URL: r.Resume, Step: step}, nil })
	var origin []byte
	if err == nil && start.Origin != nil {
		origin, err = start.Origin.Encode()
	}
	if err != nil {
		return job.Pin{}, nil, err
	}
	return job.Pin{
		ResumeURL: start.URL, ResumeStep: start.Step, Continues: start.Continues, Origin: string(origin),
		Notes: strings.Join(slices.Concat(start.Notes, start.Warnings), "\n"),
	}, o.Stores.FindEarlier(ctx, r.Spec, start.Resume), nil
}

func newStartRequest(r job.PinRequest) StartRequest {
	request := StartRequest{Resume: r.Resume, Fork: r.Fork}
	if r.Names != nil {
		request.StartNames, request.Store = *r.Names, r.Spec.How.Store
	}
	return request
}
