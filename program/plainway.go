package program

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
)

// A member that finds the usual way wrong marks the job in its store, before it completes the step.
// The others look for the mark before their next step on the usual way. So do joiners, and the
// workers of a resumed run. One that cannot look takes the plain way until it can, which costs time
// and changes no bit.

// markTimeout bounds the wait for the mark, since a gang trains on while its store is away.
const markTimeout = time.Second

// plainMark is what a source knows about the mark.
type plainMark struct {
	mu sync.Mutex
	// No step below this one can have left a mark that the source has not looked for; 0: any can.
	knownUntil ringleader.Step
	hasFailed  bool // the last look
	nextLook   time.Time
}

// markName returns the name of the mark in the job's store. A fork has another one.
func markName(w *job.What) string {
	return fmt.Sprintf("%s/%s.txt", checkpoints.PlainFolder, w.Digest())
}

// leaveUsualWay makes all members take the plain way, after a difference in a step.
func (s *Source) leaveUsualWay(ctx context.Context, step ringleader.Step, difference string) {
	p := s.program
	text := fmt.Sprintf("step %d: the usual conversion and plain autograd differ in %s, so all workers now take the slower plain way",
		step+1, difference)
	if step > 0 && p.options.VerifyEvery != 1 {
		text += fmt.Sprintf("; steps 1 to %d may be wrong: to be sure, train them again with how.verify.every: 1", step)
	}
	s.needsFloats.Store(true)
	p.note(text)
	p.warn(text)
	if use := p.options.UseStore; use != nil {
		ctx, cancel := context.WithTimeout(ctx, max(p.options.Hang/2, markTimeout))
		defer cancel()
		err := use(ctx, func(ctx context.Context, store checkpoints.Store) error {
			return checkpoints.WriteObject(ctx, store, markName(&p.options.What), []byte(text+"\n"), false)
		})
		if err != nil {
			p.note(fmt.Sprintf("step %d: the other workers could not be told to take the plain way, so later steps may be wrong too: %v", step+1, err))
		}
	}
}

// takesUsualWay tells whether a step's shards are added to the accumulator in Python.
func (s *Source) takesUsualWay(ctx context.Context, step ringleader.Step) bool {
	if s.program.isChecked(step) || s.program.isVerified(step) || s.hasFailedAt(step) {
		return false
	}
	return s.lookForMark(ctx, step) && !s.needsFloats.Load()
}

// lookForMark reads the store, unless this source has taken the usual way in the step before. It
// returns false while the store does not tell whether it has a mark.
func (s *Source) lookForMark(ctx context.Context, step ringleader.Step) bool {
	o, m := &s.program.options, &s.mark
	if o.UseStore == nil || s.needsFloats.Load() {
		return true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	isKnown := m.knownUntil > 0 && step <= m.knownUntil && !m.hasFailed
	if m.knownUntil = step + 1; isKnown || time.Now().Before(m.nextLook) {
		return isKnown
	}
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	var found error
	err := o.UseStore(ctx, func(ctx context.Context, store checkpoints.Store) error {
		_, found = store.Stat(ctx, markName(&o.What))
		return nil // no further attempt
	})
	if err == nil && found == nil {
		s.needsFloats.Store(true)
	}
	// S3 denies access to a missing object, unless the worker may list objects.
	isAbsent := errors.Is(found, checkpoints.ErrNotExist) || errors.Is(found, checkpoints.ErrDenied)
	if m.hasFailed = err != nil || found != nil && !isAbsent; m.hasFailed {
		m.nextLook = time.Now().Add(30 * markTimeout)
	}
	return !m.hasFailed
}
