package worker

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
)

// curveWriter stores the job's curves for a generation.
type curveWriter struct {
	as       *assignment
	recorder *curves.Recorder
	stores   jobStoreOpener
	log      *slog.Logger
}

// beginCurves prepares to record the steps of this generation after a step. On rank 0 it starts to
// store them. end returns at once.
func (w *curveWriter) beginCurves(step ringleader.Step) (end func()) {
	w.recorder.Begin(ringleader.JobID(w.as.JobId), step)
	if w.as.rank != 0 {
		return func() {}
	}
	return w.recorder.Store(w.makeCurvesTarget(step)).End
}

// storeScores adds evaluations to the job's curves. It also works on a member that is not rank 0 or
// does not train, such as one that stores its state after it has left the gang. step is that of the
// checkpoint which the member is storing.
func (w *curveWriter) storeScores(ctx context.Context, step ringleader.Step, scores []curves.Entry) {
	w.recorder.StoreEvaluations(ctx, ringleader.JobID(w.as.JobId), scores, w.makeCurvesTarget(step))
}

// storeUpTo stores the curves up to the step of a checkpoint.
func (w *curveWriter) storeUpTo(ctx context.Context, step ringleader.Step) error {
	return w.recorder.StoreUpTo(ctx, ringleader.JobID(w.as.JobId), w.makeCurvesTarget(step))
}

// makeCurvesTarget asks for what the store lacks of the curves, and for all after a step.
func (w *curveWriter) makeCurvesTarget(step ringleader.Step) curves.Target {
	how, open := w.as.spec.How, w.stores.openerFor(w.as.JobId)
	return curves.Target{
		Open:       func(ctx context.Context) (checkpoints.Store, error) { return open(ctx, how.Store) },
		Limit:      time.Duration(how.Deadlines.Store),
		Generation: ringleader.Generation(w.as.Generation),
		Step:       step,
		Run:        w.as.runNumber(),
		Nonce:      cmp.Or(w.as.origin, &checkpoints.Origin{}).Nonce,
		Log:        w.log.With("job", w.as.JobId),
	}
}

func sortFigures(figures map[string]float64) (values []curves.Value) {
	for _, name := range slices.Sorted(maps.Keys(figures)) {
		values = append(values, curves.Value{Name: name, Value: figures[name]})
	}
	return values
}
