package curves

import (
	"context"
	"testing"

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

// TestResumeWithAnotherSpelling: a job resumes a run on the same worker, which is still storing the
// previous job's steps. The late file must not end the curves, however the jobs spell their store.
func TestResumeWithAnotherSpelling(t *testing.T) {
	spellings := [][2]string{
		{"s3://bucket/run", "s3://bucket/run"},
		{"s3://bucket/run", "s3://bucket/run/"},
		{"/runs/a", "file:///runs//a"},
	}
	for _, urls := range spellings {
		t.Run(urls[1], func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				var r Recorder
				store := mem.New()
				slow := makeSlowTarget(store, 1, 0)
				slow.URL = urls[0]
				r.Begin("job-a", 0)
				addLosses(&r, 1, 2)
				r.Store(slow).End()

				quick := makeSlowTarget(store, 1, 2)
				quick.Open = func(context.Context) (checkpoints.Store, error) { return store, nil }
				quick.URL = urls[1]
				r.Begin("job-b", 2)
				addLosses(&r, 3, 4)
				r.Store(quick).End()
				r.Wait()
				checkCurve(t, store, Loss, 1, 2, 3, 4)
			})
		})
	}
}
