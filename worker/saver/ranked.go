package saver

import (
	"context"
	"errors"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
)

// The checkpoint of a step that keep_best ranks, or that keep_every keeps, is skipped only if the
// store fails. Its copy of the state waits in the queue for the checkpoints before it, and outlives
// its generation.

// Two copies always may wait. More do so only while the store is silent, within these bounds.
const (
	maxRanked           = 64
	maxRankedParameters = 32 << 20 // 384 MiB with their moments
	silentAfter         = time.Second
)

// FindRoom tells whether SaveRanked may be called for a state with this number of parameters. If
// the store is failing, it reports the step as skipped. If both results are false, the store is
// slower than the training, and the caller waits.
func (s *Saver) FindRoom(step ringleader.Step, parameters int) (hasRoom, isSkipped bool) {
	s.mu.Lock()
	n, failure := len(s.underWay), s.backlog.Failure
	if !s.isFailing {
		failure = nil
	}
	isTroubled := n > 0 && s.underWay[0].failure != nil
	if isTroubled && s.cfg.Size == 1 && hasStalled(s.underWay[0].failure) {
		failure = s.underWay[0].failure
	}
	s.mu.Unlock()
	switch {
	case n < maxUnderWay-1:
		return true, false
	case failure != nil:
		s.reportFailure(step, Periodic, failure)
		return false, true
	}
	return (isTroubled || s.measureSilence() > silentAfter) && n < maxRanked && (n+1)*parameters <= maxRankedParameters, false
}

// SaveRanked is SavePending for such a step. await may be called several times.
func (s *Saver) SaveRanked(step ringleader.Step, digest ringleader.Digest, await func() (*checkpoints.State, error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.enqueue(newRanked(step, digest, await))
}

func newRanked(step ringleader.Step, digest ringleader.Digest, await func() (*checkpoints.State, error)) *checkpoint {
	snapshot := func(*checkpoints.State) (*checkpoints.State, error) { return await() }
	return &checkpoint{kind: Periodic, step: step, digest: digest, snapshot: snapshot, isRanked: true}
}

// hasStalled tells whether an operation has failed by the store's limit.
func hasStalled(err error) bool {
	return errors.Is(err, errStalled) || errors.Is(err, context.DeadlineExceeded)
}
