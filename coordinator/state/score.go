package state

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// compareScores orders checkpoints that have a score, the best first. Of equal scores the newer one
// wins.
func compareScores(a, b *logpb.Checkpoint) int {
	return cmp.Or(cmp.Compare(b.GetScore(), a.GetScore()), cmp.Compare(b.Step, a.Step))
}

// BestCheckpoint returns the checkpoint that keep_best keeps first, or nil if none has a score.
// It also considers the checkpoints that the job has inherited.
func BestCheckpoint(j *logpb.Job, inherited ...*logpb.Checkpoint) (best *logpb.Checkpoint) {
	for _, c := range slices.Concat(ListCheckpoints(j), inherited) {
		if c.Refused == "" && c.Score != nil && (best == nil || compareScores(c, best) < 0) {
			best = c
		}
	}
	return best
}

// recordScore stores a score with the checkpoint of its step, or until that checkpoint is
// committed.
func recordScore(j *logpb.Job, at stamp, e *logpb.JobEvaluated) error {
	if math.IsNaN(e.Score) || e.Step < 0 {
		return fmt.Errorf("evaluate step %d: %w: the score is %g", e.Step, ErrInvalid, e.Score)
	}
	addEvent(j, at, lineOf(e.Detail, e.Text))
	score := alignScores(j, e.Score, e.Metric)
	if e.Extreme && j.Metric != nil {
		recordExtremes(j, &logpb.Score{Step: e.Step, Score: score})
	}
	if i, found := checkpointAt(j, e.Step); found {
		j.Checkpoints[i].Score = &score
		return nil
	}
	takeScore(j, e.Step)
	i, _ := scoreAt(j, e.Step)
	j.Scores = lastN(slices.Insert(j.Scores, i, &logpb.Score{Step: e.Step, Score: score}), MaxScores)
	return nil
}

// recordExtremes lets the newer one of equal scores win, as compareScores does.
func recordExtremes(j *logpb.Job, s *logpb.Score) {
	if j.Extremes == nil {
		j.Extremes = &logpb.Extremes{}
	}
	x := j.Extremes
	if x.Highest == nil || s.Score >= x.Highest.Score {
		x.Highest = proto.CloneOf(s)
	}
	if x.Lowest == nil || s.Score <= x.Lowest.Score {
		x.Lowest = proto.CloneOf(s)
	}
}

// alignScores gives a new score and the job's other scores one direction, and returns the new one.
// A worker guesses the direction from one value, and takes a loss below 0 for a negated one. One
// value above 0 proves that wrong for the whole job. Workers of earlier versions name no metric,
// and may report a loss as it is.
func alignScores(j *logpb.Job, score float64, m *logpb.Metric) float64 {
	negateLoss := func(score float64) float64 { return min(score, -score) }
	switch {
	case m == nil && j.Metric.GetGuessed():
		return negateLoss(score)
	case m == nil:
		return score
	case j.Metric.GetLowest() && !m.Lowest:
		return -score
	case j.Metric == nil && m.Guessed:
		changeScores(j, negateLoss)
	case j.Metric != nil && !j.Metric.Lowest && m.Lowest:
		changeScores(j, func(score float64) float64 { return -score })
	}
	j.Metric = proto.CloneOf(m)
	return score
}

func changeScores(j *logpb.Job, change func(float64) float64) {
	for _, c := range j.Checkpoints {
		if c.Score != nil {
			c.Score = new(change(*c.Score))
		}
	}
	for _, s := range j.Scores {
		s.Score = change(s.Score)
	}
	if x := j.Extremes; x != nil {
		j.Extremes = nil
		for _, s := range []*logpb.Score{x.Highest, x.Lowest} {
			recordExtremes(j, &logpb.Score{Step: s.GetStep(), Score: change(s.GetScore())})
		}
	}
}

// takeScore removes and returns the score of a step, or returns nil if there is no score.
func takeScore(j *logpb.Job, step int64) *float64 {
	at, found := scoreAt(j, step)
	if !found {
		return nil
	}
	score := j.Scores[at].Score
	j.Scores = slices.Delete(j.Scores, at, at+1)
	return &score
}

func scoreAt(j *logpb.Job, step int64) (int, bool) {
	return slices.BinarySearchFunc(j.Scores, step, func(s *logpb.Score, step int64) int {
		return cmp.Compare(s.Step, step)
	})
}
