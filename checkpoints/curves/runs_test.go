package curves

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
	"github.com/ringleader-dev/ringleader/job"
)

func checkRunLength(t *testing.T, store checkpoints.Store, run, want int) {
	t.Helper()
	list, err := ReadRun(t.Context(), store, run)
	noError(t, err)
	if len(list) != 1 || len(list[0].Steps) != want {
		t.Errorf("run %d has the curves %v, want one with %d steps", run, list, want)
	}
}

// TestRunsOfOneStore: the second run loses its rank 0 before that has stored a step. The file of
// the first run must not pass for the missing one.
func TestRunsOfOneStore(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		store := mem.New()
		first := &member{store: store, run: 1}
		first.train(1, true, 0, 30)
		first.Wait()
		second := &member{store: store, run: 2}
		second.train(1, false, 0, 10)
		second.train(2, true, 10, 20)
		second.Wait()
		checkRunLength(t, store, 1, 30)
		checkRunLength(t, store, 2, 20)
		checkRunLength(t, store, 0, 20)
	})
}

// TestRunsAtOnce: two runs store the same steps in the same second.
func TestRunsAtOnce(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		store := mem.New()
		open := func(context.Context) (checkpoints.Store, error) { return store, nil }
		var recorders [2]Recorder
		for i := range recorders {
			defer recorders[i].Wait()
			defer recorders[i].Store(Target{Open: open, Limit: time.Second, Run: i + 1, Log: slog.New(slog.DiscardHandler)}).End()
		}
		for step := range ringleader.Step(3) {
			for i := range recorders {
				recorders[i].AddStep(Entry{Step: step + 1, Values: []Value{{Loss, 1}}})
				recorders[i].StoreNow()
				synctest.Wait()
			}
			time.Sleep(10 * time.Second) // of the fake clock
		}
		checkRunLength(t, store, 1, 3)
		checkRunLength(t, store, 2, 3)
	})
}

// TestRankingOfOneRun: a run has its own scores and the unmarked ones, and no other run's damage.
func TestRankingOfOneRun(t *testing.T) {
	store := mem.New()
	for run, step := range []ringleader.Step{10, 20, 20} {
		file := encodeFile(writer{run: run}, step, time.Now(), []Entry{{Step: step, Score: &Score{Metric{Name: "hits"}, float64(run)}}})
		if run == 2 {
			file = append(file, "damage"...)
		}
		noError(t, checkpoints.WriteObject(t.Context(), store, fileName(int64(run), 1, step), file, true))
	}
	for run, score := range []float64{2, 1, 2} {
		got, err := ReadRunRanking(t.Context(), job.Best{}, checkpoints.Record{}, 20, StoredRun{store, run})
		want := map[ringleader.Step]float64{10: 0, 20: score}
		if !maps.Equal(got.Scores, want) || errors.Is(err, checkpoints.ErrCorrupt) != (run != 1) {
			t.Errorf("run %d: scores %v and error %v, want %v", run, got.Scores, err, want)
		}
	}
}
