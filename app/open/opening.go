package open

import (
	"context"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/program"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// JobOptions are the arguments with which one job is opened.
type JobOptions struct {
	// Impatient: the opening does not wait for data that is away, since a worker may reach it.
	Impatient bool
	// Copy has the stored files from which the program loads; nil: it loads from the disk.
	Copy *project.Copy
	// StoresFiles captures the program's files, as Description.Copy.
	StoresFiles bool
	Prelude     program.Prelude
	// TrainsHere: the job's workers run on this machine.
	TrainsHere bool
	// Lender prepares interpreters for the workers of a local run meanwhile. It may be nil.
	Lender *program.Lender
	Debug  *program.Debug // nil: the program has no terminal

	files     job.StoredFiles // names Copy for a worker, which reads it at the opening
	keepsCopy bool            // see program.Options
}

// History names the earlier runs from which a job takes settings.
type History struct {
	// Resumed is the run that the job continues, if any. The job takes over its packages, and its
	// what.start, whose source may be gone.
	Resumed string
	Forks   bool // the job may differ from Resumed
	// Predecessors are the earlier runs that the job may continue or repeat. The same program keeps
	// its what.program.corrections, and the defaults that it had.
	Predecessors []job.What

	// ownStore is the job's store, if any. As a name, it means the run with the highest step even
	// if an earlier run has completed.
	ownStore string
}

func (h History) newRequest(name string, warn io.Writer) runstore.Request {
	if h.ownStore != "" {
		return toResume(name, h.ownStore, warn)
	}
	return runstore.Request{Name: name, Warn: warn}
}

// readEarlierJob returns "what" of a run. It is empty if the run is missing or damaged, which
// FindResume reports. A failed read is an error, since FindResume may not get the same one.
func (h History) readEarlierJob(ctx context.Context, stores Stores, run string) (job.What, error) {
	c, err := stores.peekNamed(ctx, h.newRequest(run, nil))
	if object.IsUnread(err) && run == h.Resumed {
		return job.What{}, fmt.Errorf("--resume %s: %w", run, err)
	} else if err != nil {
		return job.What{}, nil
	}
	return c.Job.What, nil
}

// Opening opens one job. It has the arguments of that call.
type Opening struct {
	Opener Opener
	JobOptions
	History
}

// LoadJob is Opening.LoadJob for a new job.
func (o Opener) LoadJob(ctx context.Context, path string, set []string) (job.Spec, training.Trainable, error) {
	return Opening{Opener: o}.LoadJob(ctx, path, set)
}

// PinData is Opening.PinData for a new job.
func (o Opener) PinData(ctx context.Context, spec *job.Spec) (training.Trainable, error) {
	return Opening{Opener: o}.PinData(ctx, spec)
}

// LoadJob reads a job file, overrides its fields with set (as in --set), and calls PinData.
func (j Opening) LoadJob(ctx context.Context, path string, set []string) (job.Spec, training.Trainable, error) {
	spec, former, err := ReadJob(path, set)
	if err != nil {
		return job.Spec{}, nil, err
	}
	m, err := j.PinData(ctx, &spec)
	if err != nil {
		return job.Spec{}, nil, fmt.Errorf("job file %s: %w", path, err)
	}
	return spec, notedModel{m, former}, nil
}

// PinData checks a job against its data set, stores the digests of the data set and of what.start
// in the job, and returns the job's model.
func (j Opening) PinData(ctx context.Context, spec *job.Spec) (training.Trainable, error) {
	pin := j.pinDataSet
	if j.Opener.pinModel != nil {
		pin = j.Opener.pinModel
	} else if spec.What.HasProgram() {
		pin = j.pinProgram
	}
	m, err := pin(ctx, spec)
	if err != nil {
		return nil, err
	}
	if _, err := training.NewOptimizer(spec.What.Optimizer, m.Tensors()); err != nil {
		return nil, exitcode.With(exitcode.Input, err)
	}
	notes, err := j.chooseStart(ctx, &spec.What, m)
	if err != nil {
		return nil, err
	} else if notes != nil {
		m = notedModel{m, notes}
	}
	return m, nil
}
