package saver

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// writeManifest completes the checkpoint, unless this member has done so, and tells the leader.
func (s *Saver) writeManifest(cp *checkpoint, m *rpcpb.WriteManifest) error {
	if cp.record.sum == "" {
		parts, err := s.planFiles(cp)
		if err != nil {
			return err
		}
		mayYield := s.cfg.Size > 1
		if err = s.completeFiles(cp, parts, filesFromProto(m.Files), mayYield); err != nil {
			if !mayYield || cp.ctx.Err() != nil {
				return err
			}
			s.yieldFiles(cp, err)
			s.reportParts(cp)
			return nil
		}
	} else if cp.kind == Final && s.cfg.Annotate != nil {
		s.annotateFinal(cp)
	}
	if s.cfg.Asked != nil {
		s.cfg.Asked(m)
	}
	s.reportManifest(cp)
	return nil
}

// annotateFinal marks a complete checkpoint as final. The model is stored, so a failure does not
// keep the job from ending.
func (s *Saver) annotateFinal(cp *checkpoint) {
	dir := cp.dir
	if err := s.runDetachable(cp, func(ctx context.Context) error {
		return s.cfg.Store.Use(ctx, func(ctx context.Context, store checkpoints.Store) error { return s.cfg.Annotate(ctx, store, dir, true) })
	}); err != nil {
		s.cfg.Log.Warn("record the result of the job in its last checkpoint", "job", s.cfg.Job, "error", err)
	}
}

// reportManifest tells the leader that a checkpoint is complete.
func (s *Saver) reportManifest(cp *checkpoint) {
	info := &rpcpb.CheckpointInfo{
		Step: int64(cp.step), Directory: cp.dir, StateDigest: cp.digest.String(), ManifestSha256: cp.record.sum,
		Generation: s.cfg.Generation, Final: cp.kind == Final && !cp.isAlone,
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	written := &rpcpb.ManifestWritten{JobId: s.cfg.Job, Generation: s.cfg.Generation, Checkpoint: info, Nan: cp.record.nan, Alone: cp.isAlone}
	if s.cfg.AddResults != nil {
		s.cfg.AddResults(written)
	}
	if b := &s.backlog; cp.isAlone && !cp.isCommitted() {
		b.uncommitted = append(b.uncommitted[max(0, len(b.uncommitted)+1-maxUncommitted):], written)
	}
	cp.manifestWritten, s.completed = wrapManifest(written), cp.step
	s.cfg.Gang.Tell(cp.manifestWritten)
}

func wrapManifest(m *rpcpb.ManifestWritten) *rpcpb.AttachRequest {
	return &rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_ManifestWritten{ManifestWritten: m}}
}

// completeFiles is sealFiles. With mayYield it also returns if a call to the store does not.
func (s *Saver) completeFiles(cp *checkpoint, parts []*checkpoints.Part, reported []checkpoints.FileInfo, mayYield bool) error {
	if !mayYield {
		return s.sealFiles(cp, parts, reported, false)
	}
	// Work that is left behind must not change cp.
	own := &checkpoint{kind: cp.kind, step: cp.step, state: cp.state, digest: cp.digest, dir: cp.dir, record: cp.record, names: slices.Clone(cp.names)}
	err := s.runDetachable(cp, func(ctx context.Context) error {
		own.ctx = ctx
		return s.sealFiles(own, parts, reported, true)
	})
	if !errors.Is(err, errStuck) {
		cp.record, cp.names = own.record, own.names
	}
	if cp.ctx.Err() == nil {
		s.setFailure(cp, err)
	}
	return err
}

// sealFiles writes the manifest, and reads all of the checkpoint back. So every committed
// checkpoint has been verified, and retention never deletes the last verified one. With mayYield it
// first adds the files that no member has reported.
func (s *Saver) sealFiles(cp *checkpoint, parts []*checkpoints.Part, reported []checkpoints.FileInfo, mayYield bool) error {
	manifest := s.cfg.Manifest
	if s.cfg.Inputs != nil {
		manifest.Inputs = s.cfg.Inputs()
	}
	if s.cfg.Libraries != nil {
		manifest.Libraries = s.cfg.Libraries()
	}
	manifest.Job, manifest.Step, manifest.State, manifest.Files = cp.state.Job, cp.step, cp.digest, slices.Clone(reported)
	manifest.Volatile.Time = time.Now().UTC()
	attempt := 0
	return s.retryOperation(cp.ctx, cp, mayYield, func(ctx context.Context, store checkpoints.Store) (err error) {
		attempt++
		if s.cfg.Complete != nil {
			s.completing.Add(1)
			err = s.cfg.Complete(ctx, store)
			s.markProgress()
			s.completing.Add(-1)
		}
		if err == nil && mayYield && len(manifest.Files) < len(parts) {
			err = s.addMissing(ctx, store, cp, parts, &manifest)
		}
		if err == nil && s.cfg.Annotate != nil {
			cp.names = append(cp.names, checkpoints.OriginName)
			err = s.cfg.Annotate(ctx, store, cp.dir, cp.kind == Final)
		}
		if errors.Is(err, ErrDispensable) && attempt >= attempts {
			s.cfg.Log.Warn("a checkpoint is stored without a part that it does not need", "job", s.cfg.Job, "step", cp.step, "error", err)
			err = nil
		}
		if err != nil {
			return err
		}
		sum, err := checkpoints.WriteManifest(ctx, store, cp.dir, &manifest)
		if err == nil {
			err = errors.Join(checkpoints.Verify(ctx, store, cp.dir)...)
		}
		if err == nil {
			cp.record.sum, cp.record.nan, cp.record.failed = sum, cp.state.FindOptimizerNaN(), nil
		} else if checkpoints.IsDamage(err) {
			s.findUnshared(ctx, store, cp, parts, reported)
			err = errors.Join(fmt.Errorf("read back: %w", err), s.rewriteFiles(ctx, store, cp, parts, &manifest))
		}
		return err
	})
}

// addMissing adds the files that a manifest lacks, and writes those that the store lacks too.
// Members that do so at the same time begin with different files.
func (s *Saver) addMissing(
	ctx context.Context, store checkpoints.Store, cp *checkpoint, parts []*checkpoints.Part, manifest *checkpoints.Manifest,
) error {
	if stored, err := s.findStored(ctx, store, cp); err != nil {
		return err
	} else if stored != nil {
		manifest.Files = stored
		return nil
	}
	first := s.cfg.Rank * len(parts) / s.cfg.Size
	for _, p := range slices.Concat(parts[first:], parts[:first]) {
		if findFile(manifest.Files, p) >= 0 {
			continue
		}
		if info, err := store.Stat(ctx, path.Join(cp.dir, p.Name)); err == nil && info.Size == p.Size {
			hash := sha256.New() // reading back compares the file with it
			if _, err := io.Copy(hash, p.Reader()); err != nil {
				return err
			}
			manifest.Files = append(manifest.Files, checkpoints.FileInfo{Name: p.Name, Size: p.Size, SHA256: hex.EncodeToString(hash.Sum(nil))})
			continue
		}
		cp.names = append(slices.DeleteFunc(cp.names, func(name string) bool { return slices.Contains(p.Names(), name) }), p.Names()...)
		files, err := checkpoints.WriteParts(ctx, store, cp.dir, []*checkpoints.Part{p})
		if manifest.Files = append(manifest.Files, files...); err != nil {
			return err
		}
	}
	return nil
}

// findUnshared calls Config.Missed for the first member with a reported file that does not exist
// here.
func (s *Saver) findUnshared(
	ctx context.Context, store checkpoints.Store, cp *checkpoint, parts []*checkpoints.Part, reported []checkpoints.FileInfo,
) {
	for i, p := range parts {
		if rank := i % s.cfg.Size; rank != s.cfg.Rank && s.cfg.Missed != nil && findFile(reported, p) >= 0 {
			if _, err := store.Stat(ctx, path.Join(cp.dir, p.Name)); errors.Is(err, checkpoints.ErrNotExist) {
				s.cfg.Missed(rank)
				return
			}
		}
	}
}

// rewriteFiles removes the manifest of a damaged checkpoint and writes all members' files again,
// for the next attempt: this member has the whole state. The manifest then lists these files,
// because the report of another member may have been wrong.
func (s *Saver) rewriteFiles(
	ctx context.Context, store checkpoints.Store, cp *checkpoint, parts []*checkpoints.Part, manifest *checkpoints.Manifest,
) error {
	if err := store.Delete(ctx, path.Join(cp.dir, checkpoints.ManifestName)); err != nil {
		return err
	}
	files, err := checkpoints.WriteParts(ctx, store, cp.dir, parts)
	if err == nil {
		manifest.Files = files
	}
	return err
}
