package worker

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/training"
)

// isFork tells whether the checkpoint that the generation loads is the source of a fork. Commands
// and coordinators of earlier versions do not say so, but only --fork lets a job load the
// checkpoint of another digest.
func (g *generation) isFork(st *checkpoints.State) bool {
	return g.assign.Fork || st.Job != g.spec.What.Digest()
}

// forkCheckpoint gives the replica what the job of a loaded checkpoint has learned.
func (g *generation) forkCheckpoint(
	ctx context.Context, store checkpoints.Store, dir string, st *checkpoints.State, m *checkpoints.Manifest,
) error {
	text, err := checkpoints.ReadJob(ctx, store, dir, m)
	if err != nil {
		return err
	}
	if st.Frozen, err = checkpoints.ReadFrozen(ctx, store, dir); err != nil {
		return err
	}
	source, unreadable := job.FromCanonical(text) // Go programs may store any JSON
	w := &g.spec.What
	notes, err := g.replica.ForkState(ctx, training.Fork{
		State: st, Digest: m.State, Reseeded: unreadable == nil && source.What.Seed != w.Seed,
	})
	if err != nil {
		return err
	}
	if step := int64(st.Step); !w.HasOwnOptimizer() && step > 0 {
		rate := fmt.Sprintf("the fork begins at step %d with the rate %.6g",
			step, training.LearningRate(w.Optimizer, step, int64(g.replica.Steps())))
		if old := source.What; unreadable == nil && old.Steps > 0 {
			rate += fmt.Sprintf("; its source had %.6g", training.LearningRate(old.Optimizer, step-1, old.Steps))
		}
		notes = append(notes, rate)
	}
	for _, note := range notes {
		g.replica.note(note)
	}
	return nil
}
