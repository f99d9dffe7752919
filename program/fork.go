package program

import (
	"cmp"
	"context"
	"encoding/json"
	"os"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/training"
)

// forkRequest says that the state which a process loads is that of another job.
type forkRequest struct {
	Step      ringleader.Step `json:"step"`
	Reseeded  bool            `json:"reseeded"`
	Beginning json.RawMessage `json:"beginning"` // see checkpoints.Outline; nil: unknown
	// What the program's update does with the source's settings, and with this job's.
	DryRuns     []json.RawMessage `json:"dry_runs"`
	SameProgram bool              `json:"same_program"` // the source has the same code and config
	Rate        string            `json:"rate"`         // what.program.fork_rate
}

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
	request := &forkRequest{
		Step: f.State.Step, Reseeded: f.Reseeded, Rate: own.ForkRate,
		SameProgram: f.Source != nil && old.Program.Source == own.Source && old.Program.Files == own.Files &&
			old.Program.Config == own.Config && old.Program.Env == own.Env,
	}
	if f.State.Frozen != nil {
		request.Beginning = f.State.Frozen.Outline.Beginning
	}
	sampler := NewSampler(*old, cmp.Or(old.Program.Examples, p.Examples))
	for _, source := range []map[string]any{
		{"config": old.Program.Config, "steps": sampler.Steps(), "steps_per_epoch": sampler.stepsOfEpoch()}, nil,
	} {
		run, err := p.makeDryRun(ctx, map[string]any{"op": "dry_run", "step": request.Step, "source": source}, state)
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
func (p *Program) makeDryRun(ctx context.Context, request any, state *os.File) (run json.RawMessage, err error) {
	lane, err := p.fork(ctx)
	if err != nil {
		return nil, err
	}
	lane.patience = patience{slowOpen * p.options.Assemble, "assemble"}
	if err := lane.call(ctx, request, &run, state); err != nil {
		return nil, lane.endAfter(ctx, err)
	}
	lane.end()
	return run, nil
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
