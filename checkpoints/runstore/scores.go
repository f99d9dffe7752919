package runstore

import (
	"context"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/retention"
	"github.com/ringleader-dev/ringleader/job"
)

// Scores are the evaluations of a run, as the job of one of its checkpoints ranks them.
type Scores struct {
	curves.Ranking
	Job job.Spec
}

// ReadScores reads the scores of the run with a number, for the job of the checkpoint in dir. The
// curves lack what a worker has not stored before it died. If only some files of the curves cannot
// be read, the error comes with the other files' scores.
func ReadScores(ctx context.Context, store checkpoints.Store, number int, dir string) (s Scores, _ error) {
	m, _, err := checkpoints.ReadManifest(ctx, store, dir)
	if err != nil {
		return s, err
	}
	text, err := checkpoints.ReadJob(ctx, store, dir, m)
	if err != nil {
		return s, err
	}
	s.Job, err = job.FromCanonical(text)
	if err != nil {
		return s, err
	}
	record, err := checkpoints.ReadRecord(ctx, store, dir, m)
	if err != nil {
		return s, err
	}
	s.Ranking, err = curves.ReadRunRanking(ctx, s.Job.Metric(), record, m.Step, curves.StoredRun{Store: store, Run: number})
	return s, err
}

// mayBeScheduled reports whether the job's settings may ask for a score at a step.
func (s *Scores) mayBeScheduled(step ringleader.Step) bool {
	validation := s.Job.What.Validation.Every
	isValidated := validation > 0 && int64(step)%int64(validation) == 0
	return validation == job.EachEpoch || isValidated || s.Job.How.Evaluate.IsDue(int64(step))
}

// AttachScores describes some steps to package retention.
func AttachScores(ranking *curves.Ranking, steps []ringleader.Step) []retention.Checkpoint {
	run := make([]retention.Checkpoint, len(steps))
	for i, step := range steps {
		run[i].Step = int64(step)
		if score, isKnown := ranking.Scores[step]; isKnown {
			run[i].Score = &score
		}
	}
	return run
}

// ListBestOfResults returns the steps of the best checkpoints of each job that has succeeded in a
// run. If the scores cannot be read, any step up to such a job's end may be its best.
func ListBestOfResults(ctx context.Context, store checkpoints.Store, r *Run) (best []int64) {
	last := slices.IndexFunc(r.Checkpoints, Checkpoint.IsResult)
	if last < 0 {
		return nil
	}
	scores, err := ReadScores(ctx, store, r.Number(), r.Checkpoints[last].Dir)
	lacksScores := err != nil || len(scores.Scores) == 0 && scores.Job.CountBest() > 0
	policy := retention.Policy{Best: max(1, scores.Job.CountBest()), BothEnds: scores.Job.GuessesBest()}
	var steps []ringleader.Step
	for _, c := range slices.Backward(r.Checkpoints[last:]) {
		steps = append(steps, c.Step)
		if lacksScores {
			best = append(best, int64(c.Step))
		} else if c.IsResult() {
			best = append(best, policy.ListBest(AttachScores(&scores.Ranking, steps))...)
		}
	}
	return best
}
