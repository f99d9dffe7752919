package saver

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// A member completes a checkpoint alone if the state would be lost otherwise: its generation has
// ended, or it has no leader and cannot wait. Several members may do so at once, since a file's
// name determines its content. A leader commits the checkpoint when it hears of it.

const (
	// pollInterval is how often a waiting saver looks whether it still should.
	pollInterval = 250 * time.Millisecond
	// A member gives those before it a head start, so that one of them usually does all the work.
	headStart, maxHeadStart = 100 * time.Millisecond, time.Second
	// maxUncommitted bounds the reports that wait for a leader.
	maxUncommitted = 100
)

var (
	errStoredAlone = errors.New("told to stop, and the state is stored without a leader")
	errNoLeader    = errors.New("no leader has answered before the next checkpoint")
)

// mustGoOn tells whether this member stops waiting for the leader, and completes a checkpoint
// alone. It gives up one that only stands in the way.
func (s *Saver) mustGoOn(cp *checkpoint) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	lacksLeader, isFollowed := s.cfg.LacksLeader(), len(s.underWay) > 1
	switch {
	case cp.isRanked:
		return isFollowed && (lacksLeader || time.Now().After(cp.expectedBy))
	case cp.kind != Periodic:
		return lacksLeader && s.cfg.IsLeaving() && cp.failure == nil
	case lacksLeader && isFollowed && (s.underWay[1].isRanked || s.cfg.IsLeaving()):
		cp.giveUp(errNoLeader)
	}
	return false
}

// storeAlone completes a checkpoint, and does not wait for its commit. If the gang does, the
// generation ends.
func (s *Saver) storeAlone(cp *checkpoint) error {
	s.mu.Lock()
	cp.isAlone = true
	s.mu.Unlock()
	select {
	case <-time.After(min(time.Duration(s.cfg.Rank)*headStart, maxHeadStart)):
	case <-cp.committed:
		return nil
	case <-cp.ctx.Done():
		return context.Cause(cp.ctx)
	}
	if cp.record.sum == "" {
		parts, err := s.planFiles(cp)
		if err = cmp.Or(err, s.findExcuse()); err == nil {
			err = s.completeFiles(cp, parts, cp.record.files, true)
		}
		if err != nil {
			return err
		}
	}
	if s.reportManifest(cp); cp.kind != Periodic {
		return errStoredAlone
	}
	return nil
}

// SaveAlone queues a ranked checkpoint on which the members have not agreed. wait returns nil when
// it is complete.
func (s *Saver) SaveAlone(step ringleader.Step, digest ringleader.Digest, await func() (*checkpoints.State, error)) (wait func() error) {
	cp := newRanked(step, digest, await)
	cp.isAdopted = true
	s.mu.Lock()
	defer s.mu.Unlock()
	s.enqueue(cp)
	return func() error { return s.awaitWork(cp.ended) }
}

// Backlog is what a saver leaves to the next one of the same worker and job.
type Backlog struct {
	Stored  string // directory of the checkpoint that was completed last
	Failure error  // of this worker's last attempt at the store

	ranked       []*checkpoint            // not stored, by increasing step
	uncommitted  []*rpcpb.ManifestWritten // completed alone
	excusedUntil time.Time                // see excusedLimits
}

// Has tells whether the state of a step is stored, or waits in the backlog.
func (b *Backlog) Has(step ringleader.Step, digest ringleader.Digest) bool {
	dir := checkpoints.Dir(step, digest)
	return b.Stored == dir || slices.ContainsFunc(b.ranked, func(cp *checkpoint) bool { return cp.dir == dir })
}

// TakeBacklog returns the backlog of a closed saver, once.
func (s *Saver) TakeBacklog() Backlog {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.backlog
	b.ranked = slices.DeleteFunc(slices.Concat(b.ranked, s.underWay), func(cp *checkpoint) bool { return !cp.isRanked })
	s.backlog.ranked, s.backlog.uncommitted = nil, nil
	return b
}

// AdoptBacklog gives a new saver the backlog of an earlier one. Its checkpoints come first, so the
// job commits no later step without them.
func (s *Saver) AdoptBacklog(b Backlog) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backlog = Backlog{Stored: b.Stored, Failure: b.Failure, excusedUntil: b.excusedUntil}
	for _, m := range b.uncommitted {
		m = &rpcpb.ManifestWritten{
			JobId: m.JobId, Generation: s.cfg.Generation, Checkpoint: m.Checkpoint, Evaluated: m.Evaluated,
			Inheritance: m.Inheritance, Nan: m.Nan, Alone: true,
		}
		s.backlog.uncommitted = append(s.backlog.uncommitted, m)
		s.cfg.Gang.Tell(wrapManifest(m))
	}
	for _, old := range b.ranked[:min(len(b.ranked), maxRanked+1)] {
		s.enqueue(&checkpoint{kind: Periodic, step: old.step, digest: old.digest, snapshot: old.snapshot, isRanked: true, isAdopted: true})
	}
}
