package curves

import (
	"context"

	"github.com/ringleader-dev/ringleader"
)

// FlushInBackground starts to store a job's entries so far, and returns at once. It stores nothing
// if the entries are another job's. Between Store and End it leaves them to the running Storing.
func (r *Recorder) FlushInBackground(job ringleader.JobID, to Target) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.job != job {
		return
	}
	if s := r.startFlush(to); s != nil {
		close(s.end)
	}
}

// StoreEvaluations records evaluations of a job, and waits until they are stored or ctx ends. If a
// Storing of that job is running, it leaves them to that one and returns at once. The worker may
// not have begun the job, or may have moved on to another one, whose entries then stay as they are.
func (r *Recorder) StoreEvaluations(ctx context.Context, job ringleader.JobID, evaluations []Entry, to Target) {
	var s *Storing
	r.mu.Lock()
	if r.job == job {
		for _, e := range evaluations {
			r.addEvaluation(e)
		}
		s = r.startFlush(to)
	} else {
		other := &history{}
		for _, e := range evaluations {
			other.addEvaluation(e)
		}
		s = r.startStoring(other, to)
	}
	r.mu.Unlock()
	if s == nil {
		return
	}
	close(s.end)
	select {
	case <-s.done:
	case <-ctx.Done():
	}
}

// startFlush returns a Storing for the current job, or nil if one is running. The caller holds mu.
func (r *Recorder) startFlush(to Target) *Storing {
	if r.storing != nil {
		return nil
	}
	return r.startStoring(r.findHistory(), to)
}
