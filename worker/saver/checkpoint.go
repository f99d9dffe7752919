package saver

import (
	"context"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Kind says what a checkpoint is for.
type Kind string

// Kinds of checkpoints.
const (
	Periodic Kind = "periodic" // may be skipped
	Pause    Kind = "pause"    // the job waits for the checkpoint
	Best     Kind = "best"     // the gang waits for the checkpoint, and then goes on
	Last     Kind = "last"     // as Best, before the evaluation of the last step
	Final    Kind = "final"    // the job ends with the checkpoint
)

// checkpoint is one checkpoint from its snapshot to its commit.
type checkpoint struct {
	kind     Kind
	step     ringleader.Step
	state    *checkpoints.State // nil until snapshot has been called
	snapshot Snapshot
	digest   ringleader.Digest
	dir      string
	ctx      context.Context // ends when the checkpoint is given up
	giveUp   context.CancelCauseFunc

	isRanked  bool // see SaveRanked
	isAdopted bool // no other member is known to store it
	isStuck   bool // a call to the store may still read the state

	record    record
	names     []string                  // of files that this member may have written
	manifest  chan *rpcpb.WriteManifest // the leader's request, once
	committed chan struct{}
	ended     chan error // receives nil if the checkpoint is stored

	// guarded by Saver.mu
	partsWritten, manifestWritten *rpcpb.AttachRequest // nil until they are sent
	expectedBy                    time.Time            // see Patience
	failure                       error                // of the last attempt at the store
	isAlone                       bool                 // see storeAlone
}

// record is what a member knows about its work on a checkpoint. A step that is stored before its
// evaluation is reported again after it, and its files are not written twice.
type record struct {
	step        ringleader.Step
	digest      ringleader.Digest
	isCommitted bool

	files  []checkpoints.FileInfo // written by this member
	failed error                  // why this member leaves its files to another one
	sum    string                 // of the manifest that this member has written
	nan    string                 // see rpcpb.ManifestWritten
}

// storeCheckpoint writes this member's files of a checkpoint, and returns nil when the leader has
// committed the checkpoint.
func (s *Saver) storeCheckpoint(cp *checkpoint) error {
	began := time.Now()
	if cp.ctx.Err() != nil {
		return context.Cause(cp.ctx) // a snapshot would delay the end of the generation
	}
	s.markProgress()
	if cp.isAdopted {
		return s.storeAlone(cp)
	}
	if before := s.before; before.step == cp.step && before.digest == cp.digest && before.isCommitted {
		cp.record = before
		s.setFailure(cp, before.failed)
	}
	if !cp.record.isCommitted {
		if err := s.writeFiles(cp); err != nil {
			return err
		}
		if cp.record.failed == nil {
			s.cfg.Observer.Stored(time.Since(began))
		}
	}
	s.reportParts(cp)
	for tick := time.Tick(pollInterval); ; {
		select {
		case <-tick:
			if s.mustGoOn(cp) {
				return s.storeAlone(cp)
			}
		case m := <-cp.manifest:
			if err := s.writeManifest(cp, m); err != nil {
				return err
			}
		case <-cp.committed:
			if !cp.record.isCommitted {
				s.cfg.Observer.Committed(time.Since(began))
			}
			return nil
		case <-cp.ctx.Done():
			if cp.isCommitted() {
				return nil // both happened at the same time
			}
			return context.Cause(cp.ctx)
		}
	}
}

func (cp *checkpoint) isCommitted() bool {
	select {
	case <-cp.committed:
		return true
	default:
		return false
	}
}

// reportParts tells the leader that this member's files are in the store, or why they are not.
func (s *Saver) reportParts(cp *checkpoint) {
	m := &rpcpb.PartsWritten{
		JobId: s.cfg.Job, Generation: s.cfg.Generation, Step: int64(cp.step), StateDigest: cp.digest.String(),
		Files: filesToProto(cp.record.files), Final: cp.kind == Final, Pause: cp.kind == Pause, StandsIn: true,
	}
	if err := cp.record.failed; err != nil {
		m.Failed = s.describeFailure(cp.step, cp.kind, err)
	}
	if s.cfg.Evaluated != nil {
		m.Evaluated = s.cfg.Evaluated(cp.step)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	parameters := 0
	if cp.state != nil { // else its files are in the store
		for _, t := range cp.state.ModelTensors() {
			parameters += len(t.Data) / 4
		}
	}
	cp.expectedBy = time.Now().Add(s.Patience(parameters))
	cp.partsWritten = &rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_PartsWritten{PartsWritten: m}}
	s.cfg.Gang.Tell(cp.partsWritten)
}

func filesToProto(files []checkpoints.FileInfo) []*rpcpb.FileInfo {
	var out []*rpcpb.FileInfo
	for _, f := range files {
		out = append(out, &rpcpb.FileInfo{Name: f.Name, Size: f.Size, Sha256: f.SHA256})
	}
	return out
}

func filesFromProto(files []*rpcpb.FileInfo) []checkpoints.FileInfo {
	var out []checkpoints.FileInfo
	for _, f := range files {
		out = append(out, checkpoints.FileInfo{Name: f.Name, Size: f.Size, SHA256: f.Sha256})
	}
	return out
}
