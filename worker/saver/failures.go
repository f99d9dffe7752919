package saver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// ReportSkipped tells the leader that the gang skips a checkpoint. Only rank 0 sends the report.
func (s *Saver) ReportSkipped(step ringleader.Step, reason error) {
	if s.cfg.Rank == 0 {
		s.reportFailure(step, Periodic, reason)
	}
}

// reportFailure tells the leader that a checkpoint is skipped, or, if it must be stored, that this
// member tries again.
func (s *Saver) reportFailure(step ringleader.Step, kind Kind, err error) {
	s.logFailure(step, kind, err)
	m := &rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_CheckpointFailed{CheckpointFailed: s.describeFailure(step, kind, err)}}
	if kind == Periodic { // the next attempt repeats the other reports
		s.mu.Lock()
		s.failed = m
		s.mu.Unlock()
	}
	s.cfg.Gang.Tell(m)
}

func (s *Saver) logFailure(step ringleader.Step, kind Kind, err error) {
	s.cfg.Log.Warn("checkpoint failed", "job", s.cfg.Job, "step", step, "kind", kind, "error", err)
	if checkpoints.HasKind(err) {
		s.cfg.Observer.StoreFailed()
	}
}

func (s *Saver) describeFailure(step ringleader.Step, kind Kind, err error) *rpcpb.CheckpointFailed {
	return &rpcpb.CheckpointFailed{
		JobId: s.cfg.Job, Generation: s.cfg.Generation, Step: int64(step), Error: err.Error(),
		Final: kind == Final || kind == Last, Awaited: kind != Periodic, OfStore: checkpoints.HasKind(err),
	}
}

// attempts bounds the attempts at a store operation that may fail.
const attempts = 3

// operation is work on an open store.
type operation = func(ctx context.Context, store checkpoints.Store) error

// retryOperation makes attempts at a store operation, with growing pauses, until one succeeds. A
// checkpoint that may be skipped has a fixed number of attempts. For other checkpoints it goes on
// until they are given up, and reports every failure. With mayYield another member can do the work,
// so the attempts also end after the time of one that has stalled.
func (s *Saver) retryOperation(ctx context.Context, cp *checkpoint, mayYield bool, try operation) error {
	for n, began := 1, time.Now(); ; n++ {
		s.markProgress()
		err := s.cfg.Store.watchStore(ctx, s.markProgress, try)
		if err != nil && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		s.setFailure(cp, err)
		switch {
		case err == nil:
			return nil
		case !mayYield && cp.kind != Periodic:
			s.reportFailure(cp.step, cp.kind, err)
		case n == attempts, mayYield && time.Since(began) >= s.cfg.Store.Limit:
			return err
		}
		select {
		case <-time.After(pauseAfter(n)):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (s *Saver) setFailure(cp *checkpoint, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	cp.failure = err
}

func (s *Saver) markProgress() { s.moved.Store(new(time.Now())) }

func (s *Saver) measureSilence() time.Duration { return time.Since(*s.moved.Load()) }

// awaitWork waits for the result of work on the store. A call to a file system whose server is gone
// does not end with its context: then awaitWork returns an error that wraps errStuck.
func (s *Saver) awaitWork(result <-chan error) error {
	s.markProgress()
	for tick := time.Tick(pollInterval); s.completing.Load() > 0 || s.measureSilence() <= s.cfg.Store.Limit+closeLimit; {
		select {
		case err := <-result:
			return err
		case <-tick:
		}
	}
	return fmt.Errorf("store %s: %w: %w within how.deadlines.store (%v)", s.cfg.Store.URL, checkpoints.ErrUnavailable, errStuck, s.cfg.Store.Limit)
}

// ErrDispensable marks an error of Config.Annotate that is worth further attempts, but not the loss
// of the checkpoint.
var ErrDispensable = errors.New("the checkpoint does not depend on this")

var errStuck = errors.New("a call does not return")

// IsFailing tells whether the store has refused the checkpoint that is under way.
func (s *Saver) IsFailing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.underWay) > 0 && s.underWay[0].failure != nil
}

// Advances tells whether a checkpoint is under way that has neither failed nor stalled.
func (s *Saver) Advances() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.underWay) == 0 {
		return false
	}
	cp := s.underWay[0]
	return cp.failure == nil && (s.measureSilence() < s.cfg.Store.Limit || time.Now().Before(cp.expectedBy))
}

// excusedLimits is for how many of the store's limits a member leaves its files to others that have
// succeeded in its place. An attempt may delay a checkpoint by one limit.
const excusedLimits = 10

// learnFrom records what the end of a checkpoint says about the store. The caller holds mu.
func (s *Saver) learnFrom(cp *checkpoint, err error) {
	b := &s.backlog
	if err == nil || errors.Is(err, errStoredAlone) {
		b.Stored = cp.dir
	}
	switch {
	case s.ctx.Err() != nil && err != nil:
		b.Failure = cmp.Or(cp.failure, b.Failure)
		return
	case cp.isAlone && cp.failure == nil && cp.record.sum == "":
		return // this member has not tried
	case err != nil || cp.failure == nil:
		b.excusedUntil = time.Time{}
	case !time.Now().Before(b.excusedUntil):
		b.excusedUntil = time.Now().Add(excusedLimits * s.cfg.Store.Limit)
	}
	b.Failure, s.isFailing = cp.failure, err != nil && cp.failure != nil && !cp.isAdopted
}

// findExcuse returns the failure for which this member leaves its files to others, or nil.
func (s *Saver) findExcuse() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cfg.Size > 1 && time.Now().Before(s.backlog.excusedUntil) {
		return s.backlog.Failure
	}
	return nil
}

// IsExcused tells whether the store fails for this member, and works for others.
func (s *Saver) IsExcused() bool { return s.findExcuse() != nil }
