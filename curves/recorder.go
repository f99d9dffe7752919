package curves

import (
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader"
)

const (
	maxSteps       = 10_000 // that a Recorder remembers, most of them without use
	maxEvaluations = 100    // that wait for a store
)

// Recorder remembers the newest steps of the job that a worker trains. A worker has one Recorder
// for all its generations. Only Flush, StoreEvaluations and Wait wait for a store.
type Recorder struct {
	mu    sync.Mutex
	job   ringleader.JobID
	steps []Entry // one for each step, without gaps
	// of this worker, which was rank 0; not stored yet
	evaluations []Entry
	storing     *Storing // nil if the worker is not rank 0
	last        chan struct{}
}

// Begin prepares for a generation that begins after a step. The Recorder forgets later steps, since
// the gang makes them again, and all steps of another job.
func (r *Recorder) Begin(job ringleader.JobID, step ringleader.Step) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.job != job {
		r.job, r.steps, r.evaluations = job, nil, nil
	}
	isLater := func(e Entry) bool { return e.Step > step }
	r.steps, r.evaluations = slices.DeleteFunc(r.steps, isLater), slices.DeleteFunc(r.evaluations, isLater)
	if n := len(r.steps); n > 0 && r.steps[n-1].Step != step {
		r.steps = nil // this worker has missed the steps in between
	}
}

// AddStep records a completed step.
func (r *Recorder) AddStep(e Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.steps) >= maxSteps {
		r.steps = slices.Delete(r.steps, 0, maxSteps/10)
	}
	r.steps = append(r.steps, e)
	if r.storing != nil {
		r.storing.countStep()
	}
}

// AddEvaluation records the result of an evaluation, whose step may be an earlier one.
func (r *Recorder) AddEvaluation(e Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addEvaluation(e)
}

// addEvaluation is AddEvaluation for a caller that holds mu.
func (r *Recorder) addEvaluation(e Entry) {
	if len(r.evaluations) < maxEvaluations {
		r.evaluations = append(r.evaluations, e)
	}
	if r.storing != nil {
		r.storing.countEvaluation()
	}
}

// entriesAfter returns the steps after a step, and the evaluations.
func (r *Recorder) entriesAfter(step ringleader.Step) (steps, evaluations []Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := len(r.steps)
	for i > 0 && r.steps[i-1].Step > step {
		i--
	}
	return slices.Clone(r.steps[i:]), slices.Clone(r.evaluations)
}

// forgetEvaluations forgets the n oldest evaluations, which are stored.
func (r *Recorder) forgetEvaluations(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.evaluations = slices.Delete(r.evaluations, 0, min(n, len(r.evaluations)))
}
