package runstore

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/job"
)

// writeAsIs adds an intact checkpoint whose origin is exactly the given one.
func writeAsIs(t *testing.T, store *mem.Store, step ringleader.Step, origin *checkpoints.Origin, spec []byte, at time.Time) string {
	st := checkpoints.Start(1, []checkpoints.Tensor{{Name: "w", Shape: []int{1}, Data: []float32{float32(at.Unix())}}})
	st.Step = step
	dir, err := checkpoints.Write(t.Context(), store, "", st, spec, checkpoints.Manifest{Volatile: checkpoints.Volatile{Time: at}})
	noError(t, err)
	text, err := origin.Encode()
	noError(t, err)
	store.Set(dir+"/"+checkpoints.OriginName, text)
	return dir
}

// TestPruneNeedsEvidence: an earlier version has ended the second run, and has not recorded whether
// its evaluation has passed. The first run goes only if the store shows that.
func TestPruneNeedsEvidence(t *testing.T) {
	for name, x := range map[string]struct {
		isRequired bool
		run        int             // that has an evaluation
		step       ringleader.Step // of that evaluation
		retry      *checkpoints.End
		counts     bool
	}{
		"not required":         {counts: true},
		"no evaluation":        {isRequired: true},
		"an earlier step's":    {isRequired: true, run: 2, step: 10},
		"another run's":        {isRequired: true, run: 1, step: 20},
		"its last evaluation":  {isRequired: true, run: 2, step: 20, counts: true},
		"a retry fails too":    {isRequired: true, retry: &checkpoints.End{Complete: true, Failed: true}},
		"a job finds it ended": {isRequired: true, retry: &checkpoints.End{Complete: true}},
	} {
		spec, err := job.Parse([]byte("what: {steps: 20, program: {file: p.py, source: pass}}"), "")
		noError(t, err)
		spec.How.Evaluate.Required = x.isRequired
		text, err := job.Canonical(spec)
		noError(t, err)
		store := mem.New()
		writeIntact(t, store, 1, endOf(1))
		dir := writeAsIs(t, store, 20, endOf(2), text, time.Now())
		if x.retry != nil {
			noError(t, checkpoints.WriteOrigin(t.Context(), store, dir, checkpoints.Origin{Run: 2, End: x.retry}))
		}
		if x.run != 0 {
			open := func(context.Context) (checkpoints.Store, error) { return store, nil }
			evaluation := curves.Entry{Step: x.step, Time: time.Now(), Values: []curves.Value{{Name: "val", Value: 1}}}
			new(curves.Recorder).StoreEvaluations(t.Context(), "job", []curves.Entry{evaluation},
				curves.Target{Open: open, Limit: time.Minute, Run: x.run, Log: slog.New(slog.DiscardHandler)})
		}
		plan, err := PlanPruning(t.Context(), store, 1)
		noError(t, err)
		isExplained := strings.Contains(strings.Join(plan.Notes, "\n"), "run 2 does not count, because the store does not show")
		if (len(plan.Checkpoints) == 1) != x.counts || isExplained == x.counts {
			t.Errorf("%s: the plan has %v and the notes %q", name, plan.Checkpoints, plan.Notes)
		}
	}
}

// TestLaterResultSurvivesACopy: a run has completed twice, and a copy writes the later result
// first.
func TestLaterResultSurvivesACopy(t *testing.T) {
	store := mem.New()
	later := writeAsIs(t, store, 20, endOf(1), []byte("{}"), time.Unix(2000, 0))
	store.Age(time.Hour)
	writeAsIs(t, store, 20, endOf(1), []byte("{}"), time.Unix(1000, 0))
	catalog, err := Read(t.Context(), store)
	noError(t, err)
	if got := catalog.FindResult().Newest().Dir; got != later {
		t.Errorf("the result is %s, expected %s", got, later)
	}
}
