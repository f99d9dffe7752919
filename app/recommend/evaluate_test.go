package recommend

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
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
