package curves

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
	"github.com/ringleader-dev/ringleader/job"
)

func makeTarget(store checkpoints.Store, nonce string, step ringleader.Step) Target {
	open := func(context.Context) (checkpoints.Store, error) { return store, nil }
	return Target{Open: open, Limit: time.Minute, Generation: 1, Step: step, Run: 1, Nonce: nonce, Log: slog.New(slog.DiscardHandler)}
}

// TestRunsWithOneNumber: three runs have had the number 1, and their files arrive in any order. The
// curves and the scores are those of the run with the checkpoint, or else of the last one to begin.
func TestRunsWithOneNumber(t *testing.T) {
	for seed := range uint64(200) {
		random, store := rand.New(rand.NewPCG(seed, 0)), mem.New()
		places, lengths := random.Perm(12), []int{1 + random.IntN(4), 1 + random.IntN(4), 1 + random.IntN(4)}
		for run, length := range lengths {
			for i := range length {
				step := ringleader.Step(i + 1)
				e := Entry{step, time.Unix(int64(100*run+i), 0), []Value{{Loss, float64(run)}}, &Score{Metric{Name: "hits"}, float64(run)}}
				store.Set(fileName(int64(places[4*run+i]), 1, step), encodeFile(writer{1, fmt.Sprint(run)}, step, time.Now(), []Entry{e}))
			}
		}
		owner := 2
		if seed%2 == 0 {
			const dir = "step-00000001-00000000"
			owner = random.IntN(3)
			noError(t, checkpoints.WriteOrigin(t.Context(), store, dir, checkpoints.Origin{Run: 1, Nonce: fmt.Sprint(owner)}))
			store.Set(dir+"/"+checkpoints.ManifestName, nil)
		}
		list, err := ReadRun(t.Context(), store, 1)
		noError(t, err)
		ranking, err := ReadRunRanking(t.Context(), job.Best{}, checkpoints.Record{}, 4, StoredRun{store, 1})
		noError(t, err)
		want := slices.Repeat([]float64{float64(owner)}, lengths[owner])
		if !slices.Equal(list[0].Values, want) || len(ranking.Scores) != len(want) || ranking.Scores[1] != want[0] {
			t.Fatalf("seed %d: losses %v and scores %v, want %v", seed, list[0].Values, ranking.Scores, want)
		}
	}
}

// TestLateWorkerStartsNothing: the file of a worker that wakes up after the next run has begun does
// not make TensorBoard drop that run's steps.
func TestLateWorkerStartsNothing(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		store := mem.New()
		var late, next Recorder
		for _, r := range []*Recorder{&late, &next} {
			r.Begin("job", 0)
			addLosses(r, 1, 2)
			time.Sleep(time.Hour)
		}
		noError(t, next.StoreUpTo(t.Context(), "job", makeTarget(store, "next", 2)))
		noError(t, late.StoreUpTo(t.Context(), "job", makeTarget(store, "late", 2)))
		files := 0
		_, err := readFiles(t.Context(), store, 0, time.Time{}, func(events []event) {
			if files++; slices.ContainsFunc(events, func(e event) bool { return e.start }) {
				t.Errorf("the file of %s has a start", events[0].nonce)
			}
		})
		if err != nil || files != 2 {
			t.Errorf("%d files, error %v", files, err)
		}
	})
}

// TestCurvesReachEachCheckpoint: after each call, the worker may be killed. Frequent checkpoints do
// not get a file each, and a failure of the store is reported and made up for.
func TestCurvesReachEachCheckpoint(t *testing.T) {
	for _, isRank0 := range []bool{true, false} {
		faketime.Test(t, func(t *testing.T) {
			store := mem.New()
			var r Recorder
			defer r.Wait()
			r.Begin("job", 0)
			last := ringleader.Step(20)
			if isRank0 {
				defer r.Store(makeTarget(store, "a", 0)).End()
				last = checkpointFiles + 40
			}
			var want []float64
			for step := ringleader.Step(1); step <= last; step++ {
				addLosses(&r, step)
				want = append(want, float64(step))
				if step%17 == 0 {
					store.Refuse("put", checkpoints.ErrUnavailable)
				}
				err := r.StoreUpTo(t.Context(), "job", makeTarget(store, "a", step))
				store.Inject(nil)
				if errors.Is(err, checkpoints.ErrUnavailable) != (step%17 == 0) {
					t.Fatalf("step %d: error %v", step, err)
				} else if err == nil {
					checkCurve(t, store, Loss, want...)
				}
			}
			if files, _ := store.List(t.Context(), Dir+"/"); len(files) > checkpointFiles+1 {
				t.Errorf("%d files for %d checkpoints", len(files), last)
			}
		})
	}
}
