package open

import (
	"context"
	"slices"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/inputs"
)

// ChooseCorrections returns the corrections with which a program is opened. A program that has run
// before keeps those that it had: in one of runs, or in h.Predecessors. The runs may be empty or
// missing. An edited fork takes job.SetupSeed from h.Resumed, which is then one of the runs.
func (h History) ChooseCorrections(ctx context.Context, stores Stores, p job.Program, runs ...string) (job.Corrections, error) {
	if isOpened := p.Numerics != ""; isOpened {
		return p.Corrections, nil
	}
	// A fork that changes a setting must still hold out the examples that its source did.
	isSame := func(was job.Program) bool { return was.Source == p.Source && (was.Config == p.Config || h.Forks) }
	chosen := job.AllCorrections
	for _, run := range runs {
		if run == "" {
			continue
		}
		was, err := h.readEarlierJob(ctx, stores, run)
		if err != nil {
			return "", err
		}
		if isSame(was.Program) {
			return was.Program.Corrections, nil
		}
		isSource := h.Forks && run == h.Resumed && was.HasProgram()
		if isSource && !was.Program.Corrections.Has(job.SetupSeed) {
			chosen = chosen.Without(job.SetupSeed)
		}
	}
	if i := slices.IndexFunc(h.Predecessors, func(was job.What) bool { return isSame(was.Program) }); i >= 0 {
		return h.Predecessors[i].Program.Corrections, nil
	}
	return chosen, nil
}

// FindHost returns the what.program.host of the run that a program may continue: the one that it
// resumes, or else one with the same text in h.Predecessors or in others. The runs may be empty or
// missing.
func (h History) FindHost(ctx context.Context, stores Stores, p job.Program, resumed string, others ...string) (host string, found bool, _ error) {
	for _, run := range append([]string{resumed}, others...) {
		if run == "" {
			continue
		}
		was, err := h.readEarlierJob(ctx, stores, run)
		if err != nil || was.HasProgram() && (run == resumed || was.Program.Source == p.Source) {
			return was.Program.Host, err == nil, err
		}
	}
	if i := slices.IndexFunc(h.Predecessors, func(was job.What) bool { return was.Program.Source == p.Source }); i >= 0 {
		return h.Predecessors[i].Program.Host, true, nil
	}
	return "", false, nil
}

// countEarlierSample returns how many examples a run of the same program from before version 0.15
// has hashed, or 0. The clock has decided that number, and the run keeps its comparison.
func (h History) countEarlierSample(ctx context.Context, stores Stores, p job.Program) (examples int, _ error) {
	runs := h.Predecessors
	if h.Resumed != "" {
		resumed, err := h.readEarlierJob(ctx, stores, h.Resumed)
		if err != nil {
			return 0, err
		}
		runs = append(slices.Clip(runs), resumed)
	}
	for _, run := range runs {
		if was := run.Program; was.Source == p.Source && was.Config == p.Config && !inputs.HasFingerprint(was.DataSample) {
			examples = max(examples, inputs.CountSampled(was.DataSample))
		}
	}
	return examples, nil
}

// listJobs returns the jobs of the runs in the directory and in the store.
func (s *situation) listJobs() (jobs []job.What) {
	if s.Attempt != nil {
		jobs = append(jobs, s.Attempt.What)
	}
	for _, c := range s.stored {
		jobs = append(jobs, c.what)
	}
	return jobs
}
