package saver

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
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

	record    record
	names     []string                  // of files that this member may have written
	manifest  chan *rpcpb.WriteManifest // the leader's request, once
	committed chan struct{}

	// guarded by Saver.mu
	partsWritten, manifestWritten *rpcpb.AttachRequest // nil until they are sent
	expectedBy                    time.Time            // see Patience
}

// record is what a member knows about its work on a checkpoint. A step that is stored before its
// evaluation is reported again after it, and its files are not written twice.
type record struct {
	step        ringleader.Step
	digest      ringleader.Digest
	isCommitted bool

	files   []checkpoints.FileInfo // written by this member
	request *rpcpb.WriteManifest   // nil: none has come
	sum     string                 // of the manifest that rank 0 has written
	nan     string                 // see rpcpb.ManifestWritten
}

// attempts bounds the attempts at each store operation of a checkpoint that may be skipped.
const attempts = 3

// storeCheckpoint writes this member's files of a checkpoint, and returns nil when the leader has
// committed the checkpoint.
func (s *Saver) storeCheckpoint(cp *checkpoint) error {
	began := time.Now()
	if cp.ctx.Err() != nil {
		return context.Cause(cp.ctx) // a snapshot would delay the end of the generation
	}
	if before := s.before; before.step == cp.step && before.digest == cp.digest {
		// The leader asks a generation only once for the manifest of a step.
		if before.request != nil && (cp.kind == Final || !before.isCommitted) {
			s.HandleWriteManifest(before.request)
		}
		// Rank 0 lacks the manifest of a checkpoint that an earlier generation has committed.
		if before.isCommitted && (before.sum != "" || s.cfg.Rank != 0 || cp.kind != Final) {
			cp.record = before
		}
	}
	if !cp.record.isCommitted {
		if err := s.writeFiles(cp); err != nil {
			return err
		}
		s.cfg.Observer.Stored(time.Since(began))
	}
	s.reportParts(cp)
	for {
		select {
		case m := <-cp.manifest:
			cp.record.request = m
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

// writeFiles writes this member's files of a checkpoint.
func (s *Saver) writeFiles(cp *checkpoint) (err error) {
	if cp.state == nil {
		if cp.state, err = cp.snapshot(s.TakeSpare()); err != nil {
			return err
		}
	}
	if got := cp.state.Digest(); got != cp.digest {
		return fmt.Errorf("the copy of the state has digest %s, the state had %s", got, cp.digest)
	}
	parts, err := checkpoints.Plan(cp.state, s.cfg.Spec)
	if err != nil {
		return err
	}
	var mine []*checkpoints.Part
	for i, p := range parts {
		if i%s.cfg.Size == s.cfg.Rank {
			mine = append(mine, p)
		}
	}
	var stored bool
	if err := s.retryOperation(cp, func(ctx context.Context, store checkpoints.Store) (err error) {
		if stored, err = s.findStored(ctx, store, cp, mine); err == nil && s.cfg.Rank == 0 && s.cfg.Complete != nil {
			err = s.cfg.Complete(ctx, store)
		}
		return err
	}); err != nil || stored {
		return err
	}
	for _, p := range mine {
		cp.names = append(cp.names, p.Names()...) // a failed attempt may have written the files
		if err := s.retryOperation(cp, func(ctx context.Context, store checkpoints.Store) error {
			files, err := checkpoints.WriteParts(ctx, store, cp.dir, []*checkpoints.Part{p})
			cp.record.files = append(cp.record.files, files...)
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// findStored looks for the same checkpoint in the store, written by an earlier run of the job. If
// that checkpoint is good, it stays as it is: the job file in it may have another "how". If it is
// damaged, findStored removes its manifest.
func (s *Saver) findStored(
	ctx context.Context, store checkpoints.Store, cp *checkpoint, mine []*checkpoints.Part,
) (bool, error) {
	m, _, err := checkpoints.ReadManifest(ctx, store, cp.dir)
	switch {
	case errors.Is(err, checkpoints.ErrNotExist), errors.Is(err, checkpoints.ErrDenied):
		// Without the permission to list objects, S3 answers "access denied" for a missing one.
		return false, nil
	case err == nil && m.State != cp.digest:
		return false, fmt.Errorf("%s holds another state, %s", cp.dir, m.State)
	case err == nil:
		err = errors.Join(checkpoints.Verify(ctx, store, cp.dir)...)
	}
	switch {
	case errors.Is(err, checkpoints.ErrUnavailable), errors.Is(err, checkpoints.ErrDenied), errors.Is(err, checkpoints.ErrVersion):
		return false, err
	case err != nil:
		s.cfg.Log.Warn("damaged checkpoint is written again", "directory", cp.dir, "error", err)
		return false, store.Delete(ctx, path.Join(cp.dir, checkpoints.ManifestName))
	}
	for _, p := range mine {
		if i := slices.IndexFunc(m.Files, func(f checkpoints.FileInfo) bool { return f.Name == p.Name }); i >= 0 {
			cp.record.files = append(cp.record.files, m.Files[i])
		}
	}
	return true, nil
}

// reportParts tells the leader that this member's files are in the store.
func (s *Saver) reportParts(cp *checkpoint) {
	m := &rpcpb.PartsWritten{
		JobId: s.cfg.Job, Generation: s.cfg.Generation, Step: int64(cp.step), StateDigest: cp.digest.String(),
		Files: filesToProto(cp.record.files), Final: cp.kind == Final, Pause: cp.kind == Pause,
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

// writeManifest completes the checkpoint, unless it is committed, and tells the leader.
func (s *Saver) writeManifest(cp *checkpoint, m *rpcpb.WriteManifest) error {
	if !cp.record.isCommitted {
		if err := s.completeFiles(cp, m); err != nil {
			return err
		}
		cp.record.nan = cp.state.FindOptimizerNaN()
	}
	info := &rpcpb.CheckpointInfo{
		Step: m.Step, Directory: cp.dir, StateDigest: cp.digest.String(), ManifestSha256: cp.record.sum,
		Generation: m.Generation, Final: cp.kind == Final,
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	written := &rpcpb.ManifestWritten{JobId: m.JobId, Generation: m.Generation, Checkpoint: info, Nan: cp.record.nan}
	if s.cfg.AddResults != nil {
		s.cfg.AddResults(written)
	}
	cp.manifestWritten = &rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_ManifestWritten{ManifestWritten: written}}
	s.cfg.Gang.Tell(cp.manifestWritten)
	return nil
}

// completeFiles writes the manifest, and reads all of the checkpoint back. So every committed
// checkpoint has been verified, and retention never deletes the last verified one.
func (s *Saver) completeFiles(cp *checkpoint, m *rpcpb.WriteManifest) error {
	manifest := s.cfg.Manifest
	if s.cfg.Inputs != nil {
		manifest.Inputs = s.cfg.Inputs()
	}
	manifest.Job, manifest.Step, manifest.State, manifest.Files = cp.state.Job, cp.step, cp.digest, filesFromProto(m.Files)
	manifest.Volatile.Time = time.Now().UTC()
	return s.retryOperation(cp, func(ctx context.Context, store checkpoints.Store) (err error) {
		if cp.record.sum, err = checkpoints.WriteManifest(ctx, store, cp.dir, &manifest); err == nil {
			err = errors.Join(checkpoints.Verify(ctx, store, cp.dir)...)
		}
		if checkpoints.IsDamage(err) {
			err = errors.Join(fmt.Errorf("read back: %w", err), s.rewriteFiles(ctx, store, cp, &manifest))
		}
		return err
	})
}

// rewriteFiles removes the manifest of a damaged checkpoint and writes all members' files again,
// for the next attempt: this member has the whole state. The manifest then lists these files,
// because the report of another member may have been wrong.
func (s *Saver) rewriteFiles(
	ctx context.Context, store checkpoints.Store, cp *checkpoint, manifest *checkpoints.Manifest,
) error {
	if err := store.Delete(ctx, path.Join(cp.dir, checkpoints.ManifestName)); err != nil {
		return err
	}
	parts, err := checkpoints.Plan(cp.state, s.cfg.Spec)
	if err != nil {
		return err
	}
	files, err := checkpoints.WriteParts(ctx, store, cp.dir, parts)
	if err == nil {
		manifest.Files = files
	}
	return err
}

// retryOperation makes attempts at a store operation, with growing pauses, until one succeeds. A
// checkpoint that may be skipped has a fixed number of attempts. For other checkpoints retry goes
// on until ctx ends, and reports every failure.
func (s *Saver) retryOperation(cp *checkpoint, try func(ctx context.Context, store checkpoints.Store) error) error {
	for n := 1; ; n++ {
		err := s.cfg.Store.withStore(cp.ctx, try)
		switch {
		case err == nil:
			return nil
		case cp.ctx.Err() != nil:
			return context.Cause(cp.ctx)
		case cp.kind != Periodic:
			s.reportFailure(cp.step, cp.kind, err)
		case n == attempts:
			return err
		}
		select {
		case <-time.After(pauseAfter(n)):
		case <-cp.ctx.Done():
			return context.Cause(cp.ctx)
		}
	}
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
