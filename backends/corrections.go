package backends

import (
	"context"
	"slices"

	"github.com/ringleader-dev/ringleader/job"
)

// ChooseCorrections returns the corrections with which a program is opened. A program that has run
// before keeps those that it had: in one of runs, or in o.Predecessors. The runs may be empty or
// missing.
func (o Opener) ChooseCorrections(ctx context.Context, p job.Program, runs ...string) (job.Corrections, error) {
	if isOpened := p.Numerics != ""; isOpened {
		return p.Corrections, nil
	}
	var earlier []job.Program
	for _, run := range runs {
		if run == "" {
			continue
		}
		w, err := o.readEarlierJob(ctx, run)
		if err != nil {
			return "", err
		}
		earlier = append(earlier, w.Program)
	}
	for _, was := range slices.Concat(earlier, o.Predecessors) {
		// A fork that changes a setting must still hold out the examples that its source did.
		if was.Source == p.Source && (was.Config == p.Config || o.Forks) {
			return was.Corrections, nil
		}
	}
	if o.Uncorrected {
		return "", nil
	}
	return job.AllCorrections, nil
}

// listPrograms returns the programs of the runs in the directory and in the store.
func (s *situation) listPrograms() (programs []job.Program) {
	if s.Attempt != nil {
		programs = append(programs, s.Attempt.What.Program)
	}
	for _, c := range s.stored {
		programs = append(programs, c.what.Program)
	}
	return programs
}
