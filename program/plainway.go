package program

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// A member that finds the usual way wrong marks the job. The trailer of that step tells the gang.
// The store has the mark for resumed runs, and no step waits for it.
// A worker that begins in the middle of a job takes the plain way until the store has answered,
// which costs time and changes no bit.

const (
	// markRetry is the pause after a failure of the store, and the silence that gets a note.
	markRetry = 30 * time.Second
	// markClose bounds the wait of a source that closes. Nothing ends a call to a hanging mount.
	markClose = 2 * time.Second
)

// plainMark is what a source knows about the mark.
type plainMark struct {
	isSet atomic.Bool // see training.Model.Marked

	mu       sync.Mutex
	isKnown  bool      // whether the job had a mark before this source's first step
	isStored bool      // the store has the mark
	isFresh  bool      // no step has compared both ways since the last visit began
	since    time.Time // of the first visit
	retryAt  time.Time
	visiting chan struct{} // closed at the end of the present visit; nil: there is none
	cancel   context.CancelFunc
	noted    sync.Once
}

// markName returns the name of the mark in the job's store. A fork has another one.
func markName(w *job.What) string {
	return fmt.Sprintf("%s/%s.txt", checkpoints.PlainFolder, w.Digest())
}

// leaveUsualWay makes all members take the plain way, after a difference in a step.
func (s *Source) leaveUsualWay(step ringleader.Step, difference string) {
	p := s.program
	text := fmt.Sprintf("step %d: the usual conversion and plain autograd differ in %s, so all workers now take the slower plain way",
		step+1, difference)
	if step > 0 && p.options.VerifyEvery != 1 {
		text += fmt.Sprintf("; steps 1 to %d may be wrong: to be sure, train them again with how.verify.every: 1", step)
	}
	p.note(text)
	p.warn(text)
	s.mark.isSet.Store(true)
	s.mark.mu.Lock()
	defer s.mark.mu.Unlock()
	s.beginVisit()
}

// hasLeftUsualWay tells whether all further steps take the plain way.
func (s *Source) hasLeftUsualWay() bool { return s.needsFloats.Load() || s.mark.isSet.Load() }

// takesUsualWay tells whether a step's shards are added to the accumulator in Python.
func (s *Source) takesUsualWay(ctx context.Context, step ringleader.Step) bool {
	p, m := s.program, &s.mark
	m.mu.Lock()
	defer m.mu.Unlock()
	// The trainer may not ask about step 0. The result of a rehearsal is dropped.
	isRehearsal := training.IsRehearsal(ctx)
	m.isKnown = m.isKnown || p.options.UseStore == nil || step <= 1 && !isRehearsal
	if p.isChecked(step) || p.isVerified(step) || s.hasFailedAt(step) {
		m.isFresh = false
		return false
	}
	if !m.isFresh || m.isSet.Load() || step > 0 && p.isVerified(step-1) {
		s.beginVisit()
	}
	if !m.isKnown && time.Since(m.since) > markRetry {
		m.noted.Do(func() {
			p.note("a worker takes the slower plain way until it can read " + markName(&p.options.What) + " in the job's store, or finds that it is missing")
		})
	}
	return (m.isKnown || isRehearsal) && !s.hasLeftUsualWay()
}

// beginVisit writes or reads the mark in the background. The caller holds the mark's mu.
func (s *Source) beginVisit() {
	o, m := &s.program.options, &s.mark
	if o.UseStore == nil || m.isStored || m.visiting != nil || time.Now().Before(m.retryAt) {
		return
	}
	if m.since.IsZero() {
		m.since = time.Now()
	}
	ctx, cancel := context.WithCancel(context.Background())
	done, mustKnow := make(chan struct{}), !m.isKnown
	m.visiting, m.cancel, m.isFresh = done, cancel, true
	go func() {
		defer close(done)
		defer cancel()
		var isStored atomic.Bool
		err := o.UseStore(ctx, func(ctx context.Context, store checkpoints.Store) error {
			found, err := m.visitStore(ctx, store, markName(&o.What), mustKnow)
			isStored.Store(found)
			return err
		})
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.visiting = nil; err != nil {
			m.isFresh, m.retryAt = false, time.Now().Add(markRetry)
		} else if m.isKnown, m.isStored = true, isStored.Load(); m.isStored {
			m.isSet.Store(true)
		}
	}()
}

// visitStore tells whether the store has the mark, after it has written one that is set.
func (m *plainMark) visitStore(ctx context.Context, store checkpoints.Store, name string, mustKnow bool) (bool, error) {
	_, err := store.Stat(ctx, name)
	switch {
	case err == nil:
		return true, nil
	case m.isSet.Load():
		return true, checkpoints.WriteObject(ctx, store, name, []byte("This job takes the plain way. Its notes say why.\n"), false)
	case errors.Is(err, checkpoints.ErrNotExist):
		return false, nil
	case errors.Is(err, checkpoints.ErrDenied) && mustKnow:
		// S3 also denies access to a missing object, unless the worker may list objects. An object
		// beside it shows whether the worker could have read the mark.
		probe := fmt.Sprintf("%s/%s.txt", checkpoints.PlainFolder, ringleader.Digest(0))
		if err = checkpoints.WriteObject(ctx, store, probe, []byte("Workers can read this folder.\n"), false); err == nil {
			_, err = store.Stat(ctx, probe)
		}
	}
	return false, err
}

// endVisit waits for the present visit of the store, and cancels one that takes long.
func (m *plainMark) endVisit() {
	m.mu.Lock()
	done, cancel := m.visiting, m.cancel
	m.mu.Unlock()
	if done == nil {
		return
	}
	defer cancel()
	select {
	case <-done:
	case <-time.After(markClose):
	}
}
