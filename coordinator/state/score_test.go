package state

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// TestScoresHaveOneDirection reports values as workers do, at steps 10, 20 and so on. The best
// checkpoint must be the one that retention keeps.
func TestScoresHaveOneDirection(t *testing.T) {
	type report struct {
		score  float64
		metric *logpb.Metric
	}
	loss := func(value float64) report {
		if value < 0 {
			return report{value, &logpb.Metric{Name: "loss"}}
		}
		return report{-value, &logpb.Metric{Name: "loss", Lowest: true, Guessed: true}}
	}
	for name, c := range map[string]struct {
		reports []report
		best    int64
	}{
		"a loss":                          {[]report{loss(3), loss(1), loss(2)}, 20},
		"equal values":                    {[]report{loss(1), loss(1), loss(2)}, 20},
		"a negated loss":                  {[]report{loss(-3), loss(-1), loss(-2)}, 20},
		"a loss that falls below 0":       {[]report{loss(.1), loss(-4), loss(-1)}, 20},
		"a loss that rises above 0":       {[]report{loss(-1), loss(-4), loss(.1)}, 20},
		"the first worker is an old one":  {[]report{{score: 3}, loss(1), loss(2)}, 20},
		"the second worker is an old one": {[]report{loss(1), {score: 3}, loss(2)}, 10},
	} {
		m := newRetentionState(t, 0, 0, 0)
		for i, r := range c.reports {
			step := int64(10 * (i + 1))
			m.mustApply(&logpb.Command{Command: &logpb.Command_JobEvaluated{JobEvaluated: &logpb.JobEvaluated{
				JobId: "a", Step: step, Score: r.score, Metric: r.metric}}})
			m.mustApply(commitCommand("a", 1, step, "d", false, false))
		}
		j := m.view.Job("a")
		kept := StepsToKeep(&logpb.Demand{KeepCheckpoints: 1, KeepBest: 1}, j.Checkpoints)
		if best := BestCheckpoint(j).GetStep(); best != c.best || !kept[c.best] || kept[30-c.best] {
			t.Errorf("%s: the best step is %d, and retention keeps %v; want %d", name, best, kept, c.best)
		}
	}
}

// TestExtremes: both ends of all scores outlast their checkpoints and a change of direction.
// Entries of earlier versions record none, and keep the checkpoints that they did.
func TestExtremes(t *testing.T) {
	for _, isNew := range []bool{true, false} {
		d := newDemand()
		d.KeepCheckpoints, d.KeepBest, d.KeepExtremes = 1, 1, isNew
		m := newCheckedState(t, registerCommand("w1"), submitCommand("a", "", d), generationCommand("a", 1, 0, "w1"))
		for i, value := range []float64{-4, -1, -2, 3, 1} {
			e := &logpb.JobEvaluated{JobId: "a", Step: int64(10 * (i + 1)), Score: value, Metric: &logpb.Metric{Name: "loss"}, Extreme: isNew}
			if value > 0 {
				e.Score, e.Metric.Lowest, e.Metric.Guessed = -value, true, true
			}
			m.mustApply(&logpb.Command{Command: &logpb.Command_JobEvaluated{JobEvaluated: e}})
			m.mustApply(commitCommand("a", 1, e.Step, "d", false, false))
		}
		want, extremes := []int64{30, 50}, (*logpb.Extremes)(nil)
		if isNew {
			want, extremes = []int64{10, 40, 50}, &logpb.Extremes{Highest: &logpb.Score{Step: 10, Score: 4}, Lowest: &logpb.Score{Step: 40, Score: -3}}
		}
		if got := m.view.Job("a").Extremes; !slices.Equal(keptSteps(m), want) || !proto.Equal(got, extremes) {
			t.Errorf("steps %v and extremes %v; want %v and %v", keptSteps(m), got, want, extremes)
		}
	}
}
