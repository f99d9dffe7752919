package worker

import (
	"cmp"
	"context"

	"github.com/ringleader-dev/ringleader/training"
	"github.com/ringleader-dev/ringleader/worker/saver"
)

// validateState makes the validation of the present step, if it has one. The gang waits for the
// checkpoint of a state that retention may keep as the best: no later generation could store it.
func (g *generation) validateState(ctx context.Context) error {
	r := g.replica
	if !r.IsValidationDue() {
		return nil
	}
	g.evaluations.Wait() // a program has one evaluation at a time
	v, err := r.Validate(ctx, g.group)
	if training.IsJobError(err) && r.StateStep() > 0 {
		_, differs := g.compareStates(ctx, validatedBucket) // a flipped bit is no error of the job
		return cmp.Or(differs, err)
	} else if err != nil {
		return g.blameSelf(err)
	}
	if g.rank == 0 {
		g.reportEvaluation(v.Step, v.Evaluation, nil)
		g.recordEvaluation(v.Step, v.Evaluation)
	}
	r.evaluated.Store(int64(v.Step))
	isAsked := g.owesCheckpoint
	switch g.owesCheckpoint = false; {
	case v.Stopped != "":
		g.stopped.Store(&v.Stopped)
		if g.rank == 0 {
			g.agent.curves.StoreNow()
		}
		return g.startEvaluation() // only finishes
	case v.IsBest || g.spec.How.Checkpoint.KeepBest > 0:
		return g.commitCheckpoint(ctx, saver.Best)
	case isAsked:
		return g.saveCheckpoint(ctx)
	}
	return nil
}
