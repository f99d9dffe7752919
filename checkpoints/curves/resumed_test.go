package curves

import (
	"cmp"
	"context"
	"slices"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

// addLosses records steps whose loss is their number.
func addLosses(r *Recorder, steps ...ringleader.Step) {
	for _, step := range steps {
		r.AddStep(makeEntry(step, Loss, float64(step)))
	}
}

// TestLateFileEndsNothing: a job resumes a run while the previous job's steps are still on their
// way. It does not wait for them, and they do not end its curves, also not for TensorBoard.
func TestLateFileEndsNothing(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var r Recorder
		store := mem.New()
		mayOpen := make(chan struct{})
		late := makeSlowTarget(store, 1, 0)
		late.Open = func(context.Context) (checkpoints.Store, error) {
			<-mayOpen
			return store, nil
		}
		r.Begin("job-a", 0)
		addLosses(&r, 1, 2)
		r.Store(late).End()

		r.Begin("job-b", 2)
		addLosses(&r, 3, 4)
		next := r.Store(makeSlowTarget(store, 1, 2))
		next.End()
		<-next.done
		checkCurve(t, store, Loss, 3, 4)
		close(mayOpen)
		r.Wait()
		checkCurve(t, store, Loss, 1, 2, 3, 4)
		_, err := readFiles(t.Context(), store, 0, time.Time{}, func(events []event) {
			if slices.ContainsFunc(events, func(e event) bool { return e.start }) {
				t.Error("a file has a start, at which TensorBoard would cut")
			}
		})
		noError(t, err)
	})
}

// TestWhichFilesEndCurves adds a file with a start to one that has the steps 1 to 4.
func TestWhichFilesEndCurves(t *testing.T) {
	for name, x := range map[string]struct {
		first, second writer
		start         ringleader.Step
		want          []float64
	}{
		"the same run":                 {writer{1, "a"}, writer{1, "a"}, 1, []float64{9, 2, 3, 4}},
		"the same run of version 0.12": {writer{1, ""}, writer{1, ""}, 2, []float64{1, 9, 3, 4}},
		"a reused number":              {writer{1, "a"}, writer{1, "b"}, 2, []float64{1, 9}},
		"a reused number of 0.12":      {writer{1, ""}, writer{1, ""}, 1, []float64{9}},
		"another run":                  {writer{1, "a"}, writer{2, "b"}, 2, []float64{1, 9}},
		"another program":              {writer{}, writer{}, 2, []float64{1, 9}},
	} {
		t.Run(name, func(t *testing.T) {
			store := mem.New()
			var entries []Entry
			for step := range ringleader.Step(4) {
				entries = append(entries, makeEntry(step+1, Loss, float64(step+1)))
			}
			store.Set(fileName(1, 1, 4), encodeFile(x.first, 1, time.Now(), entries))
			store.Set(fileName(2, 1, x.start), encodeFile(x.second, x.start, time.Now(), []Entry{makeEntry(x.start, Loss, 9)}))
			checkCurve(t, store, Loss, x.want...)
		})
	}
}

// TestAfterAFileWithoutANonce: version 0.12 has stored the steps 1 to 4 under the run's number. If
// that was before the run began, they belong to an attempt that left no checkpoint. If it was
// later, they are the run's own, and the worker that now stores step 1 was suspended.
func TestAfterAFileWithoutANonce(t *testing.T) {
	for when, want := range map[time.Duration][]float64{-time.Hour: {9}, time.Hour: {9, 2, 3, 4}} {
		faketime.Test(t, func(t *testing.T) {
			store := mem.New()
			var entries []Entry
			for step := range ringleader.Step(4) {
				entries = append(entries, makeEntry(step+1, Loss, float64(step+1)))
			}
			at := time.Now().Add(when)
			store.Set(fileName(at.Unix(), 1, 4), encodeFile(writer{run: 1}, 1, at, entries))
			target := makeSlowTarget(store, 1, 0)
			target.Nonce = "a"
			var r Recorder
			r.Begin("job-a", 0)
			r.AddStep(makeEntry(1, Loss, 9))
			r.Store(target).End()
			r.Wait()
			checkCurve(t, store, Loss, want...)
		})
	}
}

// TestReadThinned: a long curve keeps its ends and peaks, and its points are spread evenly.
func TestReadThinned(t *testing.T) {
	const steps, perFile = 100_000, 5000
	store := mem.New()
	peaks := map[ringleader.Step]float64{777: 50, 65_432: -50}
	for last := ringleader.Step(perFile); last <= steps; last += perFile {
		var entries []Entry
		for step := last - perFile + 1; step <= last; step++ {
			entries = append(entries, makeEntry(step, Loss, cmp.Or(peaks[step], float64(step%7))))
		}
		store.Set(fileName(int64(last), 1, last), encodeFile(writer{run: 1}, 0, time.Now(), entries))
	}
	list, err := ReadThinned(t.Context(), store, 1, 1000)
	noError(t, err)
	s, n := list[0], len(list[0].Steps)
	if n < 1000 || n > 2*minLimit || s.Steps[0] != 1 || s.Steps[n-1] != steps || slices.Max(s.Values) != 50 || slices.Min(s.Values) != -50 {
		t.Errorf("%d points from step %d to %d, between %g and %g", n, s.Steps[0], s.Steps[n-1], slices.Min(s.Values), slices.Max(s.Values))
	}
	if middle := s.Steps[n/2]; middle < 49_000 || middle > 51_000 {
		t.Errorf("the middle point is at step %d", middle)
	}
}
