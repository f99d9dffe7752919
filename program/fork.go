package program

import (
	"cmp"
	"context"
	"encoding/json"
	"os"

	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// Fork implements training.Forker.
func (k *keeper) Fork(ctx context.Context, f training.Fork) (training.Kept, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	p := k.source.program
	if err := p.recallTables(ctx, nil); err != nil { // a fork begins as at step 0
		return training.Kept{}, asTrainingError(err)
	}
	state, err := p.shareState(f.State.Own)
	if err != nil {
		return training.Kept{}, err
	}
	defer state.Close()
	old, own := cmp.Or(f.Source, &p.options.What), &p.options.What.Program
	request := &pyproc.JobFork{
		Step: f.State.Step, Reseeded: f.Reseeded, Rate: own.ForkRate,
		SameProgram: f.Source != nil && old.Program.Source == own.Source && old.Program.Files == own.Files &&
			old.Program.Config == own.Config && old.Program.Env == own.Env,
	}
	if f.State.Frozen != nil {
		request.Beginning = f.State.Frozen.Outline.Beginning
	}
	sampler := NewSampler(*old, cmp.Or(old.Program.Examples, p.Examples))
	ofSource := &pyproc.SourceSettings{
		Config: old.Program.Config, Steps: sampler.Steps(), StepsPerEpoch: sampler.stepsOfEpoch(), FirstEpoch: old.Program.FirstEpoch,
	}
	for _, settings := range []*pyproc.SourceSettings{ofSource, nil} {
		run, err := p.makeDryRun(ctx, pyproc.DryRunRequest{Step: request.Step, Source: settings}, state)
		if err != nil {
			return training.Kept{}, asTrainingError(err)
		}
		request.DryRuns = append(request.DryRuns, run)
	}
	k.dropCopy()
	err = k.startProcess(ctx, state, request)
	return k.kept, k.explain(err)
}

// makeDryRun lets a process of its own repeat the program's updates. No code of the source runs.
func (p *Program) makeDryRun(ctx context.Context, request pyproc.DryRunRequest, state *os.File) (run json.RawMessage, err error) {
	fork, err := p.fork(ctx)
	if err == nil {
		err = callOnce(ctx, fork, request, &run, p.options.openTimeout(), state)
	}
	return run, err
}

// restartProcess gives the state to a new process. The caller holds mu.
func (k *keeper) restartProcess(ctx context.Context) error {
	state, err := k.dumpState(ctx, true, nil)
	if err != nil {
		return err
	}
	defer state.Close()
	return k.startProcess(ctx, state, nil)
}
