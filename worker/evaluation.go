package worker

import (
	"math"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/training"
)

// startEvaluation starts an evaluation on rank 0 if how.evaluate wants one for this step. It skips
// the evaluation if the one before is still running, so that no step waits. The last step is always
// evaluated, if need be by a later generation: people judge a job by it.
func (g *generation) startEvaluation() error {
	r := g.replica
	step, every := r.StateStep(), ringleader.Step(g.spec.How.Evaluate.Every)
	last := step >= g.lastStep()
	due := every > 0 && step%every == 0 && !r.IsValidationDue()
	if last {
		due = (every > 0 || r.source.Model().EvaluatesLast) && r.evaluated.Load() != int64(step)
	}
	if g.rank != 0 {
		return nil
	}
	finish := r.source.Model().Finish
	if finish == nil || !last {
		finish = func() {}
	} else if !due {
		g.runEvaluator(finish)
	}
	if !due {
		return nil
	}
	if g.evaluating.Load() > 0 && !last {
		g.reportEvaluation(step, training.Evaluation{Text: "skipped: the one before it is still running", Score: math.NaN()}, nil)
		return nil
	}
	evaluate, err := r.BeginEvaluation(g.ctx)
	if err != nil {
		return g.blameSelf(err)
	}
	g.runEvaluator(func() {
		defer finish()
		switch e, err := evaluate(g.ctx); {
		case g.ctx.Err() != nil:
		case err != nil:
			g.reportEvaluation(step, training.Evaluation{Text: "failed: " + err.Error(), Score: math.NaN()}, err)
		default:
			g.reportEvaluation(step, e, nil)
			g.recordEvaluation(step, e)
			r.evaluated.Store(int64(step))
		}
	})
	return nil
}

// runEvaluator calls do in the background, when no other evaluation runs. The last checkpoint waits
// for it.
func (g *generation) runEvaluator(do func()) {
	g.evaluating.Add(1)
	g.evaluations.Go(func() {
		defer g.evaluating.Add(-1)
		g.evaluator.Lock()
		defer g.evaluator.Unlock()
		do()
	})
}

func (g *generation) reportEvaluation(step ringleader.Step, e training.Evaluation, failure error) {
	m := &rpcpb.Evaluated{JobId: g.assign.JobId, Generation: g.assign.Generation, Step: int64(step), Text: e.Text}
	if !math.IsNaN(e.Score) {
		m.Score, m.Metric = &e.Score, &rpcpb.Metric{Name: e.Metric.Name, Lowest: e.Metric.Lowest, Guessed: e.Metric.Guessed}
	}
	if failure != nil {
		m.Error = failure.Error()
	}
	g.replica.reported.Store(m)
	g.agent.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Evaluated{Evaluated: m}})
}

// addResults implements saver.Config.AddResults. Unlike other reports, that of a checkpoint is
// repeated until a leader has it.
func (g *generation) addResults(m *rpcpb.ManifestWritten) {
	if e := g.replica.reported.Load(); e != nil && e.Step == m.Checkpoint.Step {
		m.Evaluated = e
	}
	if why := g.stopped.Load(); why != nil && m.Checkpoint.Final {
		m.Stopped = *why
	}
}
