package recommend

import (
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/paired"
)

func TestEvaluate(t *testing.T) {
	data, run := untrainedRun(t)
	var notes strings.Builder
	c, err := opener.Stores.LoadCheckpointWithJob(t.Context(), run, &notes)
	noError(t, err)
	r, err := Evaluate(t.Context(), opener, c, EvaluateOptions{Data: data, Staleness: []evaluation.Staleness{evaluation.Once, evaluation.Daily}}, &notes)
	noError(t, err)
	if r.Users == 0 || len(r.Staleness) != 1 || notes.Len() > 0 {
		t.Errorf("report %+v, notes %q", r, notes.String())
	}
	otherData, _ := untrainedRun(t)
	if _, err := Evaluate(t.Context(), opener, c, EvaluateOptions{Data: otherData}, &notes); err != nil || notes.Len() > 0 {
		t.Errorf("a copy of the data set: %v, notes %q", err, notes.String())
	}
	if _, err := Evaluate(t.Context(), opener, c, EvaluateOptions{Data: wideData(t)}, &notes); exitcode.Of(t.Context(), err) != exitcode.Input || !strings.Contains(err.Error(), "other item vectors") {
		t.Errorf("a data set with longer vectors: %v", err)
	}
}

// wideData returns a data set whose vectors are longer than those of untrainedRun.
func wideData(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	_, err := synth.Write(dir, synth.Options{Users: 80, Items: 60, Dim: 12, Actions: 40, Holdout: .4})
	noError(t, err)
	return dir
}

// loadModel loads the newest checkpoint of a run.
func loadModel(t *testing.T, run string) *open.Checkpoint {
	t.Helper()
	c, err := opener.Stores.LoadCheckpointWithJob(t.Context(), run, io.Discard)
	noError(t, err)
	return c
}

// The judge of the comparison is each model's own evaluation.
func TestEvaluateAgainst(t *testing.T) {
	data, run := untrainedRun(t)
	first, second := loadModel(t, run), loadModel(t, run)
	random := rand.New(rand.NewPCG(1, 2))
	for i := range second.State.Params {
		p := &second.State.Params[i]
		p.Data = slices.Clone(p.Data)
		for k := range p.Data {
			p.Data[k] += float32(random.NormFloat64())
		}
	}
	evaluate := func(c, against *open.Checkpoint) *evaluation.Report {
		r, err := Evaluate(t.Context(), opener, c, EvaluateOptions{Data: data, TowersOnly: true, SkipBaselines: true, Against: against}, io.Discard)
		noError(t, err)
		return r
	}
	now, before := evaluate(first, nil), evaluate(second, nil)
	got := evaluate(first, second)
	if c := got.Against; now.RecallAt10 == before.RecallAt10 || c.Users != now.Users || got.RecallAt10 != now.RecallAt10 ||
		math.Abs(c.New-now.RecallAt10) > 1e-6 || math.Abs(c.Old-before.RecallAt10) > 1e-6 || got.PerUser != nil {
		t.Errorf("%+v; alone, the recalls are %v and %v on %d users", c, now.RecallAt10, before.RecallAt10, now.Users)
	}
	if c, swapped := got.Against, evaluate(second, first).Against; math.Abs(c.Interval[0]+swapped.Interval[1]) > .01 ||
		c.Interval[0] >= c.New-c.Old || c.Interval[1] <= c.New-c.Old {
		t.Errorf("the interval of %+v does not surround its difference, or mirror %+v", c, swapped)
	}
	if c := evaluate(first, first).Against; c.Interval != [2]float64{} || c.Verdict != paired.Unclear {
		t.Errorf("a model against itself: %+v", c)
	}
}
