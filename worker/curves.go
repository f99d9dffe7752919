package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/worker/saver"
)

// beginCurves prepares to record the steps of this generation. On rank 0 it starts to store them.
// end returns at once.
func (g *generation) beginCurves() (end func()) {
	recorder, step := &g.agent.curves, g.replica.StateStep()
	recorder.Begin(ringleader.JobID(g.assign.JobId), step)
	if g.rank != 0 {
		return func() {}
	}
	return recorder.Store(g.makeCurvesTarget(step)).End
}

// storeScores adds evaluations to the job's curves. It also works on a member that is not rank 0 or
// does not train, such as one that stores its state after it has left the gang. step is that of the
// checkpoint which the member is storing.
func (g *generation) storeScores(ctx context.Context, step ringleader.Step, scores []curves.Entry) {
	g.agent.curves.StoreEvaluations(ctx, ringleader.JobID(g.assign.JobId), scores, g.makeCurvesTarget(step))
}

// annotateCheckpoint implements saver.Config.Annotate. The curves precede the manifest, so a stored
// checkpoint has stored curves. An outage fails the attempt, which the saver repeats. If the store
// keeps failing only for the curves, the checkpoint is worth more than they are.
func (g *generation) annotateCheckpoint(ctx context.Context, store checkpoints.Store, dir string, final bool) error {
	if err := g.writeOrigin(ctx, store, dir, final); err != nil {
		return err
	}
	step, _ := checkpoints.StepOfDir(dir)
	err := g.agent.curves.StoreUpTo(ctx, ringleader.JobID(g.assign.JobId), g.makeCurvesTarget(step))
	if errors.Is(err, checkpoints.ErrUnavailable) {
		return fmt.Errorf("store curves: %w (%w)", err, saver.ErrDispensable)
	} else if err != nil {
		g.agent.cfg.Log.Warn("a checkpoint is stored without its curves", "job", g.assign.JobId, "step", step, "error", err)
	}
	return nil
}

// makeCurvesTarget asks for what the store lacks of the curves, and for all after a step.
func (g *generation) makeCurvesTarget(step ringleader.Step) curves.Target {
	how, open := g.spec.How, g.agent.stores.openerFor(g.assign.JobId)
	return curves.Target{
		Open:       func(ctx context.Context) (checkpoints.Store, error) { return open(ctx, how.Store) },
		Limit:      time.Duration(how.Deadlines.Store),
		Generation: ringleader.Generation(g.assign.Generation),
		Step:       step,
		Run:        g.runNumber(),
		Nonce:      cmp.Or(g.origins.origin, &checkpoints.Origin{}).Nonce,
		Log:        g.agent.cfg.Log.With("job", g.assign.JobId),
	}
}

// recordStep adds a completed step to the curves.
func (g *generation) recordStep(s StepReport) {
	users, _ := g.speed.perSecond()
	values := []curves.Value{
		{Name: curves.Loss, Value: s.Loss},
		{Name: curves.LearningRate, Value: s.LearningRate},
		{Name: curves.GradientNorm, Value: s.GradientNorm},
		{Name: curves.UsersPerSecond, Value: users},
		{Name: curves.WorkerSeconds, Value: s.Seconds * float64(s.Size)},
	}
	if _, known := g.replica.LearningRate(); !known {
		values = slices.Delete(values, 1, 2)
	}
	if s.Uncounted { // it has no means
		values = values[1:]
	} else {
		values = append(values, sortFigures(g.replica.Figures(g.trailer))...)
	}
	g.agent.curves.AddStep(curves.Entry{Step: s.Step, Time: time.Now(), Values: values})
	if s.Step == g.lastStep() {
		g.agent.curves.StoreNow() // so that a job that has succeeded has its whole curves
	}
}

func sortFigures(figures map[string]float64) (values []curves.Value) {
	for _, name := range slices.Sorted(maps.Keys(figures)) {
		values = append(values, curves.Value{Name: name, Value: figures[name]})
	}
	return values
}
