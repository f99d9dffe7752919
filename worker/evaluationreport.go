package worker

import (
	"context"
	"math"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// endEvaluation reports the result of an evaluation, or its failure.
func (ev *evaluator) endEvaluation(step ringleader.Step, e training.Evaluation, failure error) {
	if failure != nil {
		ev.reportEvaluation(step, training.Evaluation{Text: "failed: " + failure.Error(), Score: math.NaN()}, failure)
		return
	}
	ev.reportEvaluation(step, e, nil)
	ev.recordEvaluation(step, e)
}

func (ev *evaluator) skipEvaluation(step ringleader.Step, why string) {
	ev.reportEvaluation(step, training.Evaluation{Text: "skipped: " + why, Score: math.NaN()}, nil)
}

func (ev *evaluator) reportEvaluation(step ringleader.Step, e training.Evaluation, failure error) {
	m := &rpcpb.Evaluated{JobId: ev.gen.assign.JobId, Generation: ev.gen.assign.Generation, Step: int64(step), Text: e.Text}
	if !math.IsNaN(e.Score) {
		m.Score = &e.Score
		m.Metric = &rpcpb.Metric{Name: e.Metric.Name, Lowest: e.Metric.Lowest, Guessed: e.Metric.Guessed}
	}
	if failure != nil {
		m.Error = failure.Error()
	}
	if before := ev.gen.replica.reported.Load(); before == nil || before.Step <= m.Step || before.Generation != m.Generation {
		ev.gen.replica.reported.Store(m) // that of a repeated evaluation is older
	}
	if ev.gen.ranking.ranksStep(step) || ev.gen.ranking.validatesStep(step) {
		ev.rememberReport(m)
	}
	ev.gen.agent.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Evaluated{Evaluated: m}})
}

// findReport implements saver.Config.Evaluated.
func (ev *evaluator) findReport(step ringleader.Step) *rpcpb.Evaluated {
	if e := ev.gen.replica.reported.Load(); ev.gen.rank == 0 && e != nil && e.Step == int64(step) {
		return e
	}
	return nil
}

// recordEvaluation adds the result of an evaluation to the curves.
func (ev *evaluator) recordEvaluation(step ringleader.Step, e training.Evaluation) {
	ev.gen.replica.scored.Store(step, true)
	if len(e.Figures) == 0 {
		return
	}
	var score curves.Score
	if metric := curves.Metric(e.Metric); !math.IsNaN(e.Score) && !math.IsInf(e.Score, 0) {
		score = curves.Score{Metric: metric, Value: metric.Orient(e.Score)}
	}
	entry := curves.Entry{Step: step, Time: time.Now(), Values: sortFigures(e.Figures), Score: &score}
	if score.Name == "" && !ev.gen.spec.What.Stops() && ev.gen.ranking.countsForBest(step) {
		entry.Score = nil // a resume may name another metric, which the evaluation has
	}
	ev.gen.agent.curves.AddEvaluation(entry)
}

// recordScores implements saver.Config.Asked. RUN/step-best follows the curves, which lack the
// scores of a rank 0 that has died or cannot write. So the member that completes a checkpoint adds
// the scores that it has not recorded itself.
func (ev *evaluator) recordScores(m *rpcpb.WriteManifest) {
	if ev.gen.assign.StoreOnly {
		return // it has no curves
	}
	metric := curves.Metric{Name: m.Metric.GetName(), Lowest: m.Metric.GetLowest(), Guessed: m.Metric.GetGuessed()}
	var scores []curves.Entry
	for _, c := range m.Scored {
		step := ringleader.Step(c.Step)
		if _, isRecorded := ev.gen.replica.scored.LoadOrStore(step, true); !isRecorded && !math.IsInf(c.GetScore(), 0) {
			score := &curves.Score{Metric: metric, Value: metric.Orient(c.GetScore())}
			scores = append(scores, curves.Entry{Step: step, Time: time.Now(), Score: score})
		}
	}
	if ev.gen.rank != 0 && ev.gen.ctx.Err() == nil {
		ev.gen.storeScores(context.Background(), ringleader.Step(m.Step), scores)
		return
	}
	ev.gen.agent.curves.AddEvaluationsOf(ringleader.JobID(ev.gen.assign.JobId), scores)
}

// maxResent bounds the reports of evaluations that a new leader is told again.
const maxResent = 32

func (ev *evaluator) rememberReport(m *rpcpb.Evaluated) {
	m = proto.CloneOf(m)
	m.Resent = true
	ev.mu.Lock()
	defer ev.mu.Unlock()
	ev.reports = append(ev.reports[max(0, len(ev.reports)+1-maxResent):], m)
}

// resendEvaluations repeats the scores that may have been lost with a stream.
func (ev *evaluator) resendEvaluations() {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	for _, m := range ev.reports {
		ev.gen.Tell(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Evaluated{Evaluated: m}})
	}
}
