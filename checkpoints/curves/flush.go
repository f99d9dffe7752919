package curves

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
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

// StoreUpTo returns nil when the store has the steps of a job up to to.Step, as far as this worker
// remembers them. The member that completes a checkpoint calls it first: a job that resumes there
// never makes these steps again.
func (r *Recorder) StoreUpTo(ctx context.Context, job ringleader.JobID, to Target) error {
	r.mu.Lock()
	if r.job != job {
		r.mu.Unlock()
		return nil
	}
	s, result := r.storing, make(chan error, 1)
	var requests chan<- request
	if s != nil {
		requests = s.requests
	} else {
		s = r.startFlush(to)
		close(s.end)
	}
	r.mu.Unlock()
	for {
		select {
		case requests <- request{to.Step, result}:
			requests = nil
		case err := <-result:
			return err
		case <-s.done:
			return s.failure
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", checkpoints.ErrUnavailable, ctx.Err())
		}
	}
}

// startFlush returns a Storing for the current job, or nil if one is running. The caller holds mu.
func (r *Recorder) startFlush(to Target) *Storing {
	if r.storing != nil {
		return nil
	}
	return r.startStoring(r.findHistory(), to)
}
