package curves

import (
	"context"

	"github.com/ringleader-dev/ringleader"
)

// Flush stores the entries so far, and waits for that until ctx ends. Between Store and End it
// leaves them to the running Storing, and returns at once.
func (r *Recorder) Flush(ctx context.Context, to Target) {
	r.mu.Lock()
	s := r.startFlush(to)
	r.mu.Unlock()
	s.finishFlush(ctx)
}

// FlushInBackground is Flush without the wait. It stores nothing if the entries are another job's.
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

// StoreEvaluations records evaluations of a job, and stores them as Flush does. The worker may not
// have begun that job, or may have moved on to another one, whose entries then stay as they are.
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
	s.finishFlush(ctx)
}

// startFlush returns a Storing for the current job, or nil if one is running. The caller holds mu.
func (r *Recorder) startFlush(to Target) *Storing {
	if r.storing != nil {
		return nil
	}
	return r.startStoring(r.findHistory(), to)
}

// finishFlush lets a Storing write its only file, and waits for that until ctx ends. s may be nil.
func (s *Storing) finishFlush(ctx context.Context) {
	if s == nil {
		return
	}
	close(s.end)
	select {
	case <-s.done:
	case <-ctx.Done():
	}
}
