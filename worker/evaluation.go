package worker

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/training"
)

// evaluations are those that rank 0 makes beside the training, one at a time. The goroutine that
// trains calls the methods.
type evaluations struct {
	last    chan struct{}   // closed when all have ended; nil: none was started
	running atomic.Int32    // of the generation's own steps
	backlog []chan struct{} // of the newest queued checkpoints; each is closed once evaluated

	// by step, as an int64
	unevaluated sync.Map // the directories of checkpoints that wait for their evaluation
	begun       sync.Map // the evaluations that this generation has begun

	mu      sync.Mutex
	reports []*rpcpb.Evaluated // the newest of ranked steps
}

// start calls do in the background, when the earlier evaluations have ended.
func (e *evaluations) start(do func()) {
	earlier, done := e.ended(), make(chan struct{})
	e.last = done
	go func() {
		defer close(done)
		<-earlier
		do()
	}()
}

// ended returns a channel that is closed when the evaluations so far have ended.
func (e *evaluations) ended() <-chan struct{} {
	if e.last == nil {
		e.last = make(chan struct{})
		close(e.last)
	}
	return e.last
}

func (e *evaluations) wait() { <-e.ended() }

// startEvaluation starts an evaluation on rank 0 if how.evaluate wants one for this step. If the
// one before still runs, a ranked step is evaluated from the store later, and another one is
// skipped. finishJob evaluates the last step.
func (g *generation) startEvaluation() error {
	r := g.replica
	step, every := r.StateStep(), ringleader.Step(g.spec.How.Evaluate.Every)
	if g.rank != 0 || every == 0 || step >= g.lastStep() {
		return nil
	}
	g.queueUnevaluated()
	switch {
	case step%every != 0 || r.IsValidationDue():
		return nil
	case g.evaluations.running.Load() == 0:
	case !g.ranksStep(step):
		g.skipEvaluation(step, "the one before it is still running")
		return nil
	case g.canEvaluateStored() && !g.saver.IsExcused():
		return nil
	default:
		if err := g.holdGang(g.ctx, func() bool { return g.evaluations.running.Load() == 0 || g.asked.Err() != nil }); err != nil {
			return err
		}
	}
	// A keeper may evaluate before it returns, and a stop must not wait for that.
	err := g.evaluateBeside(g.asked)
	if err == nil && g.asked.Err() != nil && g.ranksStep(step) && !g.canEvaluateStored() {
		g.leave(errLeftEvaluation) // after one more step, no gang could evaluate this one
		return errLeftEvaluation
	}
	return err
}

var errLeftEvaluation = errors.New("asked to leave during an evaluation")

// evaluateBeside starts the evaluation of the present state in the background. The end of ctx
// abandons it only until then.
func (g *generation) evaluateBeside(ctx context.Context) error {
	evaluate, err := g.beginEvaluation(ctx)
	if err != nil {
		return err
	}
	g.evaluations.running.Add(1)
	g.evaluations.start(func() {
		defer g.evaluations.running.Add(-1)
		evaluate(g.ctx)
	})
	return nil
}

// beginEvaluation returns a function that scores the present state, and reports the result. In a
// job with validations, the last evaluation must return what they must.
func (g *generation) beginEvaluation(ctx context.Context) (func(context.Context), error) {
	r, step := g.replica, g.replica.StateStep()
	mark := func(ctx context.Context) context.Context { return ctx }
	if step >= g.lastStep() && r.source.Model().ValidateEvery > 0 {
		mark = func(ctx context.Context) context.Context { return training.WithValidation(ctx, true) }
	}
	g.evaluations.begun.Store(int64(step), true)
	counts := g.countsForBest(step)
	evaluate, err := r.BeginEvaluation(mark(ctx))
	if err != nil {
		return nil, g.blameSelf(err)
	}
	return func(running context.Context) {
		e, err := evaluate(mark(running))
		if running.Err() != nil || err != nil && ctx.Err() != nil {
			return // a later generation repeats it
		}
		if !counts {
			e.Score = math.NaN()
		}
		if g.endEvaluation(step, e, err); err == nil {
			r.evaluated.Store(int64(step))
		}
	}, nil
}

// countsForBest tells whether the score of a step may be the job's best. With what.stop,
// only validations and the end of the job count. An evaluation that only how.stop_at has caused
// counts unless a resume inherits the best: that must be the step which the whole job would have.
func (g *generation) countsForBest(step ringleader.Step) bool {
	if !g.spec.What.Stops() && (g.spec.CountBest() == 0 || isMultiple(step, ringleader.Step(g.spec.How.Evaluate.Every))) {
		return true
	}
	return isMultiple(step, g.replica.source.Model().ValidateEvery) || step >= g.replica.LastStep(0)
}

// isMultiple tells whether a step is a multiple of a period. The period 0 means never.
func isMultiple(step, every ringleader.Step) bool { return every > 0 && step%every == 0 }

// endEvaluation reports the result of an evaluation, or its failure.
func (g *generation) endEvaluation(step ringleader.Step, e training.Evaluation, failure error) {
	if failure != nil {
		g.reportEvaluation(step, training.Evaluation{Text: "failed: " + failure.Error(), Score: math.NaN()}, failure)
		return
	}
	g.reportEvaluation(step, e, nil)
	g.recordEvaluation(step, e)
}

func (g *generation) skipEvaluation(step ringleader.Step, why string) {
	g.reportEvaluation(step, training.Evaluation{Text: "skipped: " + why, Score: math.NaN()}, nil)
}

func (g *generation) reportEvaluation(step ringleader.Step, e training.Evaluation, failure error) {
	m := &rpcpb.Evaluated{JobId: g.assign.JobId, Generation: g.assign.Generation, Step: int64(step), Text: e.Text}
	if !math.IsNaN(e.Score) {
		m.Score, m.Metric = &e.Score, &rpcpb.Metric{Name: e.Metric.Name, Lowest: e.Metric.Lowest, Guessed: e.Metric.Guessed}
	}
	if failure != nil {
		m.Error = failure.Error()
	}
	if before := g.replica.reported.Load(); before == nil || before.Step <= m.Step || before.Generation != m.Generation {
		g.replica.reported.Store(m) // that of a repeated evaluation is older
	}
	if g.ranksStep(step) {
		g.evaluations.rememberReport(m)
	}
	g.agent.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Evaluated{Evaluated: m}})
}

// findReport implements saver.Config.Evaluated.
func (g *generation) findReport(step ringleader.Step) *rpcpb.Evaluated {
	if e := g.replica.reported.Load(); g.rank == 0 && e != nil && e.Step == int64(step) {
		return e
	}
	return nil
}

// addResults implements saver.Config.AddResults. Unlike other reports, that of a checkpoint is
// repeated until a leader has it.
func (g *generation) addResults(m *rpcpb.ManifestWritten) {
	m.Evaluated, m.Inheritance = g.findReport(ringleader.Step(m.Checkpoint.Step)), g.inheritance.found
	if why := g.stopped.Load(); why != nil && m.Checkpoint.Final {
		m.Stopped = *why
	} else if m.Checkpoint.Final {
		_, m.Stopped = g.replica.FindStop()
	}
}
