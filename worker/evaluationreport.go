package worker

import (
	"context"
	"math"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// evaluationReporter tells the leader and the curves about evaluations and validations.
type evaluationReporter struct {
	as       *assignment
	lifetime context.Context // of the generation
	replica  *replica
	ranking  rankingRules
	leader   leaderLink
	curves   *curves.Recorder
	scores   interface {
		storeScores(context.Context, ringleader.Step, []curves.Entry)
	}

	mu      sync.Mutex
	reports []*rpcpb.Evaluated // the newest of ranked steps
}

// endEvaluation reports the result of an evaluation, or its failure.
func (r *evaluationReporter) endEvaluation(step ringleader.Step, e training.Evaluation, failure error) {
	if failure != nil {
		r.reportEvaluation(step, training.Evaluation{Text: "failed: " + failure.Error(), Score: math.NaN()}, failure)
		return
	}
	r.reportEvaluation(step, e, nil)
	r.recordEvaluation(step, e)
}

func (r *evaluationReporter) skipEvaluation(step ringleader.Step, why string) {
	r.reportEvaluation(step, training.Evaluation{Text: "skipped: " + why, Score: math.NaN()}, nil)
}

func (r *evaluationReporter) reportEvaluation(step ringleader.Step, e training.Evaluation, failure error) {
	m := &rpcpb.Evaluated{JobId: r.as.JobId, Generation: r.as.Generation, Step: int64(step), Text: e.Text}
	if !math.IsNaN(e.Score) {
		m.Score = &e.Score
		m.Metric = &rpcpb.Metric{Name: e.Metric.Name, Lowest: e.Metric.Lowest, Guessed: e.Metric.Guessed}
	}
	if failure != nil {
		m.Error = failure.Error()
	}
	if before := r.replica.reported.Load(); before == nil || before.Step <= m.Step || before.Generation != m.Generation {
		r.replica.reported.Store(m) // that of a repeated evaluation is older
	}
	if r.ranking.ranksStep(step) || r.ranking.validatesStep(step) {
		r.rememberReport(m)
	}
	r.leader.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Evaluated{Evaluated: m}})
}

// findReport implements saver.Config.Evaluated.
func (r *evaluationReporter) findReport(step ringleader.Step) *rpcpb.Evaluated {
	if e := r.replica.reported.Load(); r.as.rank == 0 && e != nil && e.Step == int64(step) {
		return e
	}
	return nil
}

// recordEvaluation adds the result of an evaluation to the curves.
func (r *evaluationReporter) recordEvaluation(step ringleader.Step, e training.Evaluation) {
	r.replica.scored.Store(step, true)
	if len(e.Figures) == 0 {
		return
	}
	var score curves.Score
	if metric := curves.Metric(e.Metric); !math.IsNaN(e.Score) && !math.IsInf(e.Score, 0) {
		score = curves.Score{Metric: metric, Value: metric.Orient(e.Score)}
	}
	entry := curves.Entry{Step: step, Time: time.Now(), Values: sortFigures(e.Figures), Score: &score}
	if score.Name == "" && !r.as.spec.What.Stops() && r.ranking.countsForBest(step) {
		entry.Score = nil // a resume may name another metric, which the evaluation has
	}
	r.curves.AddEvaluation(entry)
}

// recordScores implements saver.Config.Asked. RUN/step-best follows the curves, which lack the
// scores of a rank 0 that has died or cannot write. So the member that completes a checkpoint adds
// the scores that it has not recorded itself.
func (r *evaluationReporter) recordScores(m *rpcpb.WriteManifest) {
	if r.as.StoreOnly {
		return // it has no curves
	}
	metric := curves.Metric{Name: m.Metric.GetName(), Lowest: m.Metric.GetLowest(), Guessed: m.Metric.GetGuessed()}
	var scores []curves.Entry
	for _, c := range m.Scored {
		step := ringleader.Step(c.Step)
		if _, isRecorded := r.replica.scored.LoadOrStore(step, true); !isRecorded && !math.IsInf(c.GetScore(), 0) {
			score := &curves.Score{Metric: metric, Value: metric.Orient(c.GetScore())}
			scores = append(scores, curves.Entry{Step: step, Time: time.Now(), Score: score})
		}
	}
	if r.as.rank != 0 && r.lifetime.Err() == nil {
		r.scores.storeScores(context.Background(), ringleader.Step(m.Step), scores)
		return
	}
	r.curves.AddEvaluationsOf(ringleader.JobID(r.as.JobId), scores)
}

// maxResent bounds the reports of evaluations that a new leader is told again.
const maxResent = 32

func (r *evaluationReporter) rememberReport(m *rpcpb.Evaluated) {
	m = proto.CloneOf(m)
	m.Resent = true
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reports = append(r.reports[max(0, len(r.reports)+1-maxResent):], m)
}

// resendEvaluations repeats the scores that may have been lost with a stream.
func (r *evaluationReporter) resendEvaluations() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.reports {
		r.leader.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Evaluated{Evaluated: m}})
	}
}
