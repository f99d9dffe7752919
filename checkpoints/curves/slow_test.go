package curves

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

// makeSlowTarget returns a target whose store takes a second to open.
func makeSlowTarget(store checkpoints.Store, generation ringleader.Generation, after ringleader.Step) Target {
	open := func(context.Context) (checkpoints.Store, error) {
		time.Sleep(time.Second)
		return store, nil
	}
	return Target{Open: open, Limit: time.Minute, Generation: generation, Step: after, Run: 1, Log: slog.New(slog.DiscardHandler)}
}

func makeEntry(step ringleader.Step, name string, value float64) Entry {
	return Entry{Step: step, Time: time.Now(), Values: []Value{{name, value}}}
}

func checkCurve(t *testing.T, store checkpoints.Store, name string, want ...float64) {
	t.Helper()
	list, err := ReadRun(t.Context(), store, 0)
	noError(t, err)
	var got []float64
	for _, series := range list {
		if series.Name == name {
			got = series.Values
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the curve %s is %v, expected %v", name, got, want)
	}
}

// TestNextJobBeginsDuringStoring: a worker trains its next job while it still stores the last
// entries of the previous one. Each store gets all entries of its own job, and no others.
func TestNextJobBeginsDuringStoring(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var r Recorder
		train := func(job ringleader.JobID, value float64) *mem.Store {
			store := mem.New()
			r.Begin(job, 0)
			defer r.Store(makeSlowTarget(store, 1, 0)).End()
			r.AddStep(makeEntry(1, Loss, value))
			r.AddEvaluation(makeEntry(1, Recall, value))
			return store
		}
		first := train("job-a", 1)
		time.Sleep(time.Second / 2)
		second := train("job-b", 2)
		r.Wait()
		for _, name := range []string{Loss, Recall} {
			checkCurve(t, first, name, 1)
			checkCurve(t, second, name, 2)
		}
	})
}

// TestWaitCoversAnotherJob: a worker exits while it stores the scores of a job that it has not
// begun to train.
func TestWaitCoversAnotherJob(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var r Recorder
		store := mem.New()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		r.StoreEvaluations(ctx, "job-a", []Entry{makeEntry(3, Recall, 0.5)}, makeSlowTarget(store, 1, 3))
		r.Wait()
		checkCurve(t, store, Recall, 0.5)
	})
}

// TestStepsRepeatDuringStoring: a gang goes back to a checkpoint while an evaluation of the
// abandoned steps is being written. The new evaluation must not count as stored.
func TestStepsRepeatDuringStoring(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var r Recorder
		store := mem.New()
		isWriting, mayWrite := make(chan struct{}), make(chan struct{})
		first := makeSlowTarget(store, 1, 0)
		first.Open = func(context.Context) (checkpoints.Store, error) {
			return heldStore{store, isWriting, mayWrite}, nil
		}
		r.Begin("job-a", 0)
		r.AddEvaluation(makeEntry(9, Recall, 0.5))
		r.Store(first).End()
		<-isWriting

		r.Begin("job-a", 0)
		r.AddEvaluation(makeEntry(3, Recall, 0.25))
		r.Store(makeSlowTarget(store, 2, 0)).End()
		close(mayWrite)
		r.Wait()
		checkCurve(t, store, Recall, 0.25, 0.5)
	})
}

// heldStore holds back a single write until mayWrite is closed.
type heldStore struct {
	checkpoints.Store
	isWriting, mayWrite chan struct{}
}

func (s heldStore) Put(ctx context.Context, name string, body io.ReadSeeker, size int64, sum []byte, ifAbsent bool) error {
	close(s.isWriting)
	<-s.mayWrite
	return s.Store.Put(ctx, name, body, size, sum, ifAbsent)
}

// TestEvaluationOfPreviousJob: the saver of a job that has ended must not add to the next job,
// and its store must not get the next job's entries.
func TestEvaluationOfPreviousJob(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var r Recorder
		store := mem.New()
		r.Begin("job-b", 0)
		r.AddEvaluationsOf("job-a", []Entry{makeEntry(1, Recall, 0.5)})
		r.AddEvaluationsOf("job-b", []Entry{makeEntry(2, Recall, 0.25)})
		previous := mem.New()
		r.FlushInBackground("job-a", makeSlowTarget(previous, 1, 0))
		r.FlushInBackground("job-b", makeSlowTarget(store, 1, 0))
		r.Wait()
		checkCurve(t, previous, Recall)
		checkCurve(t, store, Recall, 0.25)
	})
}

// TestEvaluationsPassARunningJob: the late evaluations of a job do not wait for the end of the next
// job's generation, even if both jobs have the same store.
func TestEvaluationsPassARunningJob(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var r Recorder
		store := mem.New()
		r.Begin("job-b", 3)
		running := r.Store(makeSlowTarget(store, 1, 3))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		r.StoreEvaluations(ctx, "job-a", []Entry{makeEntry(3, Recall, 0.5)}, makeSlowTarget(store, 1, 3))
		checkCurve(t, store, Recall, 0.5)
		running.End()
		r.Wait()
	})
}

// TestStoreBeforeBegin: a caller may start to store before it names the job.
func TestStoreBeforeBegin(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var r Recorder
		store := mem.New()
		running := r.Store(makeSlowTarget(store, 1, 0))
		r.Begin("job-a", 0)
		r.AddStep(makeEntry(1, Loss, 2))
		running.End()
		r.Wait()
		checkCurve(t, store, Loss, 2)
	})
}
