package saver

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// planFiles takes the snapshot of a checkpoint, unless it has one, and returns all its files.
func (s *Saver) planFiles(cp *checkpoint) (_ []*checkpoints.Part, err error) {
	if cp.state == nil {
		if cp.state, err = cp.snapshot(s.TakeSpare()); err != nil {
			return nil, err
		}
		if got := cp.state.Digest(); got != cp.digest {
			return nil, fmt.Errorf("the copy of the state has digest %s, the state had %s", got, cp.digest)
		}
	}
	return checkpoints.Plan(cp.state, s.cfg.Spec)
}

// writeFiles writes this member's files of a checkpoint. In a gang, a failure of the store is only
// recorded.
func (s *Saver) writeFiles(cp *checkpoint) error {
	parts, err := s.planFiles(cp)
	if err != nil {
		return err
	}
	var mine []*checkpoints.Part
	for i, p := range parts {
		if i%s.cfg.Size == s.cfg.Rank {
			mine = append(mine, p)
		}
	}
	if s.cfg.Size == 1 {
		cp.record.files, cp.names, err = s.writeShare(cp.ctx, cp, mine)
		return err
	}
	if err = s.findExcuse(); err == nil {
		var files []checkpoints.FileInfo
		var names []string
		err = s.runDetachable(cp, func(ctx context.Context) (err error) {
			files, names, err = s.writeShare(ctx, cp, mine)
			return err
		})
		if !cp.isStuck {
			cp.record.files, cp.names = files, names
		}
	}
	if err == nil || cp.ctx.Err() != nil {
		return err
	}
	s.yieldFiles(cp, err)
	return nil
}

// runDetachable returns the result of work on the store, or leaves the work behind if it is stuck.
func (s *Saver) runDetachable(cp *checkpoint, work func(context.Context) error) error {
	ctx, cancel := context.WithCancel(cp.ctx)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- work(ctx) }()
	err := s.awaitWork(result)
	cp.isStuck = cp.isStuck || errors.Is(err, errStuck)
	return err
}

// yieldFiles leaves a checkpoint to the other members. This one touches its files no more until the
// leader has decided, since another one may write the same names.
func (s *Saver) yieldFiles(cp *checkpoint, cause error) {
	s.logFailure(cp.step, cp.kind, cause)
	s.setFailure(cp, cause)
	cp.record.failed = cause
}

// writeShare writes some files. names are those that it may have written, also in failed attempts.
func (s *Saver) writeShare(
	ctx context.Context, cp *checkpoint, mine []*checkpoints.Part,
) (files []checkpoints.FileInfo, names []string, _ error) {
	var stored []checkpoints.FileInfo
	if err := s.retryOperation(ctx, cp, s.cfg.Size > 1, func(ctx context.Context, store checkpoints.Store) (err error) {
		stored, err = s.findStored(ctx, store, cp)
		return err
	}); err != nil {
		return nil, nil, err
	}
	for _, p := range mine {
		if stored != nil {
			if i := findFile(stored, p); i >= 0 {
				files = append(files, stored[i])
			}
			continue
		}
		names = append(names, p.Names()...)
		if err := s.retryOperation(ctx, cp, s.cfg.Size > 1, func(ctx context.Context, store checkpoints.Store) error {
			written, err := checkpoints.WriteParts(ctx, store, cp.dir, []*checkpoints.Part{p})
			files = append(files, written...)
			return err
		}); err != nil {
			return files, names, err
		}
	}
	return files, names, nil
}

// findFile returns the index of a part's file, or -1.
func findFile(files []checkpoints.FileInfo, p *checkpoints.Part) int {
	return slices.IndexFunc(files, func(f checkpoints.FileInfo) bool { return f.Name == p.Name })
}

// findStored returns the files of the same checkpoint, if another member or an earlier run of the
// job has completed it. If that checkpoint is good, it stays as it is: the job file in it may have
// another "how". If it is damaged, findStored removes its manifest.
func (s *Saver) findStored(ctx context.Context, store checkpoints.Store, cp *checkpoint) ([]checkpoints.FileInfo, error) {
	m, _, err := checkpoints.ReadManifest(ctx, store, cp.dir)
	switch {
	case errors.Is(err, checkpoints.ErrNotExist), errors.Is(err, checkpoints.ErrDenied):
		// Without the permission to list objects, S3 answers "access denied" for a missing one.
		return nil, nil
	case err == nil && m.State != cp.digest:
		return nil, fmt.Errorf("%s holds another state, %s", cp.dir, m.State)
	case err == nil:
		err = errors.Join(checkpoints.Verify(ctx, store, cp.dir)...)
	}
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(err, checkpoints.ErrDenied):
		return nil, nil // its files may be archived, and writing them again makes them readable
	case errors.Is(err, checkpoints.ErrUnavailable), errors.Is(err, checkpoints.ErrVersion):
		return nil, err
	case err != nil:
		s.cfg.Log.Warn("damaged checkpoint is written again", "directory", cp.dir, "error", err)
		return nil, store.Delete(ctx, path.Join(cp.dir, checkpoints.ManifestName))
	}
	return m.Files, nil
}
