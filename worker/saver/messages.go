package saver

import (
	"context"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Resend repeats the messages that a new leader may not have received.
func (s *Saver) Resend() {
	s.mu.Lock()
	defer s.mu.Unlock()
	messages := []*rpcpb.AttachRequest{s.failed}
	for _, m := range s.backlog.uncommitted {
		messages = append(messages, wrapManifest(m))
	}
	for _, cp := range s.underWay {
		messages = append(messages, cp.partsWritten, cp.manifestWritten)
	}
	for _, m := range messages {
		if m != nil {
			s.cfg.Gang.Tell(m)
		}
	}
}

// HandleWriteManifest has the present checkpoint completed: all members have written their files.
func (s *Saver) HandleWriteManifest(m *rpcpb.WriteManifest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	cp := s.findUnderWay(m.Step)
	switch {
	case cp == nil || m.Generation != s.cfg.Generation:
	case cp.manifestWritten != nil:
		s.cfg.Gang.Tell(cp.manifestWritten) // the leader has not received it
	default:
		select {
		case cp.manifest <- m:
		default: // asked before
		}
	}
}

// HandleCommitted ends a checkpoint, and has everything removed that the checkpoint makes
// superfluous: files of checkpoints that it has overtaken, and, by rank 0 or its stand-in, old
// checkpoints.
func (s *Saver) HandleCommitted(m *rpcpb.Committed) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backlog.uncommitted = slices.DeleteFunc(s.backlog.uncommitted, func(w *rpcpb.ManifestWritten) bool { return w.Checkpoint.Step == m.Step })
	cp := s.findUnderWay(m.Step)
	if cp != nil && !cp.isCommitted() && (m.Final || cp.kind != Final) {
		close(cp.committed)
	}
	step := ringleader.Step(m.Step)
	task := cleaning{store: s.cfg.Store, leftovers: s.takeLeftovers(step)}
	retires := s.cfg.Rank == 0 && (cp == nil || cp.failure == nil) || s.completed == step
	if retires {
		task.staleBefore = step
		for _, dir := range m.Retire {
			task.retired = append(task.retired, retired{dir, s.cfg.Retire})
		}
	}
	if retires || len(task.leftovers) > 0 {
		// The last checkpoint of a job ends the generation, but not the cleaning.
		s.cfg.Cleaner.startCleaning(context.WithoutCancel(s.ctx), task)
	}
}

// HandleAbandoned gives up a checkpoint that another member could not write, or that this member
// has reported. If the checkpoint must be stored, the leader has forgotten this member's files, and
// hears of them again.
func (s *Saver) HandleAbandoned(m *rpcpb.CheckpointAbandoned) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed.GetCheckpointFailed().GetStep() == m.Step {
		s.failed = nil
	}
	switch cp := s.findUnderWay(m.Step); {
	case cp == nil || cp.isAlone || cp.isAdopted:
	case cp.kind == Periodic:
		cp.giveUp(errAbandoned)
	case cp.partsWritten != nil:
		s.cfg.Gang.Tell(cp.partsWritten)
	}
}

// AwaitsCommit reports whether the saver will still tell a leader of the checkpoint of a step.
func (s *Saver) AwaitsCommit(step ringleader.Step) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	isOfStep := func(m *rpcpb.ManifestWritten) bool { return m.Checkpoint.Step == int64(step) }
	return s.findUnderWay(int64(step)) != nil || slices.ContainsFunc(s.backlog.uncommitted, isOfStep)
}

// findUnderWay returns the checkpoint of a step, or nil. The caller holds mu.
func (s *Saver) findUnderWay(step int64) *checkpoint {
	for _, cp := range s.underWay {
		if int64(cp.step) == step {
			return cp
		}
	}
	return nil
}
