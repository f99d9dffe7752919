package saver

import (
	"context"
	"errors"
	"path"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
)

// leftover lists files that this member has written for a checkpoint that is not committed. No
// other worker removes them before they are old, so a full store would stay full.
type leftover struct {
	step  ringleader.Step
	dir   string
	names []string
}

// removeFiles deletes the files, unless the directory has a manifest. Then the checkpoint is
// complete: an earlier run of the job has written it, or rank 0 has not heard that its manifest is
// stored.
func (l leftover) removeFiles(ctx context.Context, store checkpoints.Store) error {
	switch _, err := store.Stat(ctx, path.Join(l.dir, checkpoints.ManifestName)); {
	case err == nil:
		return nil
	case !errors.Is(err, checkpoints.ErrNotExist):
		return err
	}
	for _, name := range l.names {
		if err := store.Delete(ctx, path.Join(l.dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// discardFiles removes this member's files of a checkpoint that was given up. The leader may still
// commit a checkpoint after PartsWritten, unless the leader has abandoned the checkpoint. Files of
// such a checkpoint, and files that cannot be removed now, wait for the next commit.
func (s *Saver) discardFiles(cp *checkpoint) {
	if len(cp.names) == 0 {
		return
	}
	l := leftover{cp.step, cp.dir, cp.names}
	cause := context.Cause(cp.ctx)
	if cp.partsWritten == nil || cause == nil || errors.Is(cause, errAbandoned) {
		err := s.cfg.Store.UseOnce(s.ctx, l.removeFiles)
		if err == nil {
			return
		}
		s.cfg.Log.Warn("remove files of an abandoned checkpoint", "job", s.cfg.Job, "step", l.step, "error", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leftovers = append(s.leftovers, l)
}

// takeLeftovers returns the leftovers that a committed checkpoint has overtaken: the leader commits
// checkpoints in the order of their steps. The caller holds mu.
func (s *Saver) takeLeftovers(committed ringleader.Step) (overtaken []leftover) {
	for _, l := range s.leftovers {
		if l.step < committed {
			overtaken = append(overtaken, l)
		}
	}
	s.leftovers = nil // files of the committed step are part of the checkpoint now
	return overtaken
}
