package state

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// A job with Demand.inherits follows three rules that earlier versions lack. Of equal scores the
// earlier one is better. Retention ranks the checkpoints of a resumed run with the job's own. And
// a committed checkpoint becomes final without a second event.

// BestCheckpoint returns the checkpoint that keep_best keeps first, or nil if none has a score.
// It considers those that the job has inherited, and the further ones that are given.
func BestCheckpoint(j *logpb.Job, inherited ...*logpb.Checkpoint) *logpb.Checkpoint {
	run := append(ListRanked(j), inherited...)
	ranked := readPolicy(j.Demand).Rank(describeRun(run))
	if len(ranked) == 0 {
		return nil
	}
	return run[ranked[0]]
}

// ListRanked returns the checkpoints among which retention chooses, by increasing step: the job's
// own and the inherited ones.
func ListRanked(j *logpb.Job) []*logpb.Checkpoint {
	if j.Outcome.GetNewest() != nil {
		return ListCheckpoints(j)
	}
	inherited := slices.DeleteFunc(slices.Clone(j.Inherited), func(c *logpb.Checkpoint) bool {
		_, isOwn := checkpointAt(j, c.Step)
		return isOwn
	})
	return append(inherited, j.Checkpoints...)
}

// inheritCheckpoints records the checkpoints that a job has from the run which it resumes, once.
// A score that the job has found itself comes before that of the run.
func inheritCheckpoints(j *logpb.Job, inherited []*logpb.Checkpoint, m *logpb.Metric) {
	if len(inherited) == 0 || len(j.Inherited) > 0 {
		return
	}
	sign, isSameMetric := 1.0, m != nil && (j.Metric == nil || j.Metric.Name == m.Name)
	if isSameMetric {
		sign = alignScores(j, 1, m)
	}
	for _, given := range lastN(inherited, MaxCheckpoints) {
		c := &logpb.Checkpoint{Step: given.Step, Directory: given.Directory, StateDigest: given.StateDigest,
			ManifestSha256: given.ManifestSha256, Found: given.Found || given.Score != nil, Score: takeScore(j, given.Step)}
		if c.Score == nil && given.Score != nil && isSameMetric {
			c.Score = new(sign * *given.Score)
		}
		if i, isOwn := checkpointAt(j, c.Step); isOwn {
			c.Score = cmp.Or(j.Checkpoints[i].Score, c.Score)
			j.Checkpoints[i].Score = c.Score
		}
		j.Inherited = append(j.Inherited, c)
	}
}

// recordScore stores a score with the checkpoint of its step, or until that checkpoint is
// committed.
func recordScore(j *logpb.Job, at stamp, e *logpb.JobEvaluated) error {
	if math.IsNaN(e.Score) || e.Step < 0 {
		return fmt.Errorf("evaluate step %d: %w: the score is %g", e.Step, ErrInvalid, e.Score)
	}
	addEvent(j, at, lineOf(e.Detail, e.Text))
	placeScore(j, e)
	return nil
}

func placeScore(j *logpb.Job, e *logpb.JobEvaluated) {
	score := alignScores(j, e.Score, e.Metric)
	if e.Extreme && j.Metric != nil {
		recordExtremes(j, &logpb.Score{Step: e.Step, Score: score})
	}
	for _, c := range j.Inherited {
		if c.Step == e.Step {
			c.Score = new(score)
		}
	}
	if i, found := checkpointAt(j, e.Step); found {
		j.Checkpoints[i].Score = &score
		return
	}
	takeScore(j, e.Step)
	i, _ := scoreAt(j, e.Step)
	j.Scores = lastN(slices.Insert(j.Scores, i, &logpb.Score{Step: e.Step, Score: score}), MaxScores)
}

// recordExtremes decides between equal scores as BestCheckpoint does.
func recordExtremes(j *logpb.Job, s *logpb.Score) {
	if j.Extremes == nil {
		j.Extremes = &logpb.Extremes{}
	}
	x := j.Extremes
	winsTie := func(old *logpb.Score) bool { return s.Score == old.Score && (!j.Demand.Inherits || s.Step < old.Step) }
	if x.Highest == nil || s.Score > x.Highest.Score || winsTie(x.Highest) {
		x.Highest = proto.CloneOf(s)
	}
	if x.Lowest == nil || s.Score < x.Lowest.Score || winsTie(x.Lowest) {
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
	for _, c := range slices.Concat(j.Checkpoints, j.Inherited) {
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
