package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/worker/engine"
	"github.com/ringleader-dev/ringleader/worker/saver"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// trainer makes the steps of a connected gang, and calls the other parts between them. Only the
// training goroutine uses it.
type trainer struct {
	as      *assignment
	control *control
	replica *replica
	group   *allreduce.Group
	end     *jobEnd
	ranking rankingRules
	rounds  *rounds

	states     *comparer
	spotChecks *spotChecker
	verifier   interface{ verifyGradients(context.Context) error }

	commits *committer
	saver   interface {
		ReportSkipped(ringleader.Step, error)
		Patience(parameters int) time.Duration
	}
	records   interface{ recordEnd() }
	evaluator *evaluator
	reports   interface {
		reportEvaluation(step ringleader.Step, e training.Evaluation, failure error)
		recordEvaluation(ringleader.Step, training.Evaluation)
	}

	progress *progressReporter
	curves   *curveWriter
	links    interface {
		countOnePass()
		reportLink()
	}
	observer Observer
	metrics  *Metrics
	log      *slog.Logger

	trailer   *exact.Trailer // of the newest step
	uncounted int            // steps in which nothing counted
}

// train makes steps. It returns nil after a planned end. before has the checkpoints that the
// generation before has left unfinished.
func (t *trainer) train(ctx context.Context, before *saver.Backlog) error {
	if t.as.StoreOnly {
		return t.storeAndLeave(ctx)
	}
	defer t.curves.beginCurves(t.replica.StateStep())()
	if err := t.rankFirstStep(before); err != nil {
		return err
	}
	for t.replica.StateStep() < t.end.lastStep() {
		var report StepReport
		err := t.validateState(ctx)
		if err == nil && t.end.stopped.Load() != nil {
			break
		} else if err == nil {
			report, err = t.step(ctx)
		}
		if training.IsJobError(err) {
			return t.spotChecks.markUnconfirmed(ctx, t.keepState(ctx, err))
		}
		if err != nil {
			return err
		}
		t.observer.Completed(ctx, report)
		t.links.reportLink()
		t.progress.reportProgress(report, t.trailer, report.Step >= t.end.lastStep() && t.storesBeforeEvaluating())
		t.progress.recordStep(report, t.trailer)
		if done, err := t.followFlags(ctx); done || err != nil {
			return err
		}
		if err := t.evaluator.startEvaluation(t.rounds); err != nil {
			return err
		}
		if err := t.evaluator.awaitBacklog(ctx, t.rounds); err != nil {
			return err
		}
	}
	return t.finishJob(ctx)
}

// rankFirstStep stores and evaluates the step with which the generation begins, if the gang before
// may have ended too early for that.
func (t *trainer) rankFirstStep(before *saver.Backlog) error {
	if step := t.replica.StateStep(); !t.ranking.needsCheckpoint(step) || step >= t.end.lastStep() {
		return nil
	}
	if err := t.commits.storeFirstStep(t.states.compared, before); err != nil || !t.evaluator.mayLackFirstStep() {
		return err
	}
	return t.evaluator.startEvaluation(t.rounds)
}

// step makes one update together with the other members.
func (t *trainer) step(ctx context.Context) (StepReport, error) {
	if err := t.spotChecks.spotCheckStep(ctx); err != nil {
		return StepReport{}, err
	}
	began, metrics := time.Now(), t.metrics
	defer metrics.beginStep()()
	result, err := t.replica.Step(ctx, t.group, engine.Work{
		Shards: t.as.shards, KeepHashes: t.as.verifiesStep(t.replica.StateStep() + 1), Flags: t.raiseFlags, Agree: t.agree,
		Await: t.awaitUpdate(ctx),
	})
	if errors.Is(err, errMustStore) || errors.Is(err, errAbandoned) || errors.Is(err, errCancelled) {
		return StepReport{}, t.followInterruption(ctx, err)
	} else if err != nil {
		return StepReport{}, t.as.blameSelf(err)
	}
	tr := result.Trailer
	t.trailer, t.replica.lossStep = tr, t.replica.StateStep()
	metrics.addStep(time.Since(began), tr.Pace(t.as.rank)*time.Duration(len(t.as.shards)), result.Updating)
	t.links.countOnePass()
	if tr.ValidUsers() > 0 {
		t.replica.loss = tr.Loss() / float64(tr.ValidUsers())
	} else if t.as.rank == 0 {
		t.replica.note("a step has the count 0, and no loss; the loss that is shown is that of the last step with a count")
		if t.uncounted++; t.uncounted&(t.uncounted-1) == 0 { // ever more rarely
			t.log.Warn("nothing counts in this step: the count of each shard is 0, so it has no loss",
				"job", t.as.JobId, "step", t.replica.StateStep(), "such steps", t.uncounted)
		}
	}
	rate, _ := t.replica.LearningRate()
	return StepReport{
		Membership: t.as.membership(),
		Step:       t.replica.StateStep(),
		Loss:       t.replica.loss,
		Uncounted:  tr.ValidUsers() == 0,
		Users:      tr.Users(),
		Tokens:     tr.Tokens(),
		Seconds:    time.Since(began).Seconds(),
		Widened:    result.Widened,
		// of the update that led to this step
		LearningRate: rate,
		GradientNorm: result.GradientNorm,
	}, nil
}

// agree checks before an update that all members hold the same state. In steps that are verified it
// also checks their gradients.
func (t *trainer) agree(ctx context.Context, tr *exact.Trailer) error {
	if err := t.states.compareDigests(tr); err != nil {
		return err
	}
	if _, failed := tr.Failed(); !failed && t.as.verifiesStep(t.replica.StateStep()+1) {
		return t.verifier.verifyGradients(ctx)
	}
	return nil
}

// raiseFlags returns the flags of this member for the present step.
func (t *trainer) raiseFlags() []exact.Flag {
	flags := t.control.listFlags()
	if t.commits.wantsCheckpoint() {
		flags = append(flags, exact.FlagCheckpoint)
	}
	return flags
}

// followFlags does what the flags of the completed step ask for. done means that the generation
// ends as planned.
func (t *trainer) followFlags(ctx context.Context) (done bool, err error) {
	tr := t.trailer
	switch {
	case tr.Raised(exact.FlagCancel):
		return true, nil
	case tr.Raised(exact.FlagPause), tr.Count(exact.FlagDrain) == int64(t.as.size):
		// If all members drain, none of them will hold the state.
		return true, t.commits.commitCheckpoint(ctx, saver.Pause)
	case t.replica.StateStep() >= t.end.lastStep():
		// No member knew that before, and the last checkpoint follows.
	case tr.Raised(exact.FlagCheckpoint) && tr.Raised(exact.FlagRegroup):
		if step := t.replica.StateStep(); !t.ranking.needsCheckpoint(step) { // see rankFirstStep
			t.saver.ReportSkipped(step, saver.ErrRegroup)
		}
	case tr.Raised(exact.FlagCheckpoint):
		if err := t.commits.saveCheckpoint(ctx); err != nil {
			return false, err
		}
	}
	return tr.Raised(exact.FlagRegroup), nil
}

// awaitEvaluation is rounds.awaitCall after this member's earlier evaluations.
func (t *trainer) awaitEvaluation(ctx context.Context, step ringleader.Step, cause string, evaluate func(context.Context)) error {
	return t.rounds.awaitCall(ctx, step, cause, t.evaluator.ended(), evaluate)
}

// awaitUpdate returns engine.Work.Await for the next step.
func (t *trainer) awaitUpdate(ctx context.Context) func(func(context.Context)) error {
	step := t.replica.StateStep() + 1
	return func(update func(context.Context)) error {
		now := make(chan struct{})
		close(now)
		return t.rounds.awaitCall(ctx, step, history.CauseValidation, now, update)
	}
}

// followInterruption stores the state if an error of awaitEvaluation asks for that, and returns the
// error with which the generation ends.
func (t *trainer) followInterruption(ctx context.Context, err error) error {
	if !errors.Is(err, errMustStore) {
		return err
	}
	if err := t.commits.commitCheckpoint(ctx, saver.Pause); err != nil {
		return err
	}
	return errAbandoned
}

// keepState stores the state before a step that no member can apply, as the job's last checkpoint.
// All members have the same error, since they read the same sums. keepState adds to the error what
// became of the state.
func (t *trainer) keepState(ctx context.Context, err error) error {
	step := t.replica.StateStep()
	if step == 0 { // the job can begin again without a checkpoint
		t.group.Close(nil)
		return err
	}
	if step == engine.NoState { // the update of a program has failed half-way
		t.group.Close(nil)
		return &training.JobError{Err: fmt.Errorf("%w; the state of this step is lost, and earlier checkpoints stay", err)}
	}
	ctx, cancel := context.WithTimeout(ctx, t.saver.Patience(t.replica.Size()))
	defer cancel()
	if failed := t.commits.commitCheckpoint(ctx, saver.Pause); failed != nil {
		return &training.JobError{Err: fmt.Errorf("%w; the state at step %d could not be stored: %w", err, step, failed)}
	}
	t.group.Close(nil) // no other member is told another error before it has this one
	return &training.JobError{Err: fmt.Errorf("%w; the state at step %d is kept", err, step)}
}
