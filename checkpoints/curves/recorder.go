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
// for all its generations. Only StoreUpTo, StoreEvaluations and Wait wait for a store.
type Recorder struct {
	mu         sync.Mutex
	job        ringleader.JobID
	history    *history   // of job; see findHistory
	storing    *Storing   // nil if the worker is not rank 0
	unfinished []*Storing // may still write
}

// history holds the entries of one job, guarded by the Recorder's mu. A Storing keeps its history,
// because the worker may begin the next job before the last file is written.
type history struct {
	steps []Entry // one for each step, without gaps
	// of this worker, which was rank 0; not stored yet
	evaluations []*Entry
}

// findHistory returns the history of the current job. The caller holds mu.
func (r *Recorder) findHistory() *history {
	if r.history == nil {
		r.history = &history{}
	}
	return r.history
}

// Begin prepares for a generation that begins after a step. The Recorder forgets later steps, since
// the gang makes them again, and all steps of another job.
func (r *Recorder) Begin(job ringleader.JobID, step ringleader.Step) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.job != job {
		r.job, r.history = job, &history{}
	}
	h := r.findHistory()
	if r.storing != nil { // the caller has called Store first
		r.storing.history = h
	}
	h.steps = slices.DeleteFunc(h.steps, func(e Entry) bool { return e.Step > step })
	h.evaluations = slices.DeleteFunc(h.evaluations, func(e *Entry) bool { return e.Step > step })
	if n := len(h.steps); n > 0 && h.steps[n-1].Step != step {
		h.steps = nil // this worker has missed the steps in between
	}
}

// AddStep records a completed step.
func (r *Recorder) AddStep(e Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.findHistory()
	if len(h.steps) >= maxSteps {
		h.steps = slices.Delete(h.steps, 0, maxSteps/10)
	}
	h.steps = append(h.steps, e)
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

// AddEvaluationsOf is AddEvaluation for a caller that may outlive its generation. It records
// nothing if the worker has begun another job.
func (r *Recorder) AddEvaluationsOf(job ringleader.JobID, evaluations []Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.job != job {
		return
	}
	for _, e := range evaluations {
		r.addEvaluation(e)
	}
}

// addEvaluation is AddEvaluation for a caller that holds mu.
func (r *Recorder) addEvaluation(e Entry) {
	r.findHistory().addEvaluation(e)
	if r.storing != nil {
		r.storing.countEvaluation()
	}
}

func (h *history) addEvaluation(e Entry) {
	if len(h.evaluations) < maxEvaluations {
		h.evaluations = append(h.evaluations, &e)
	}
}

// entriesAfter returns the steps after a step, and the evaluations.
func (s *Storing) entriesAfter(step ringleader.Step) (steps []Entry, evaluations []*Entry) {
	s.recorder.mu.Lock()
	defer s.recorder.mu.Unlock()
	h := s.history
	i := len(h.steps)
	for i > 0 && h.steps[i-1].Step > step {
		i--
	}
	return slices.Clone(h.steps[i:]), slices.Clone(h.evaluations)
}

// forgetEvaluations forgets evaluations that are stored. Their number would not identify them,
// because Begin may have removed some during the write.
func (s *Storing) forgetEvaluations(stored []*Entry) {
	s.recorder.mu.Lock()
	defer s.recorder.mu.Unlock()
	isStored := func(e *Entry) bool { return slices.Contains(stored, e) }
	s.history.evaluations = slices.DeleteFunc(s.history.evaluations, isStored)
}
