package runstore

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
)

// Only a checkpoint's origin says which run has written it. This file keeps a missing or unreadable
// origin from silently turning a name into an older model.

// checkUnassigned looks for a checkpoint of an unknown run that the name may mean instead of the
// chosen one. isRecorded says that a directory's records have decided the run.
func (n *Named) checkUnassigned(ctx context.Context, q Request, isRecorded bool) {
	if n.Run == nil || isRecorded && n.Run.IsComplete() {
		return
	}
	chosen := n.Run.Newest()
	// An earlier step of the right run is acceptable after damage, but a different run is not.
	maySkip := isRecorded || q.Purpose == ToResume && !n.Run.IsComplete()
	// A store means an unfinished run only if no other one has completed, or has come further.
	lacksResult := n.IsStore && !maySkip && !n.Run.IsComplete()
	for _, c := range n.catalog.Checkpoints {
		switch {
		case c.Origin != nil:
		case c.Problem != nil && lacksResult && c.Step > chosen.Step:
			n.Doubt = fmt.Errorf("%s has a higher step than %s, but its run is unknown: %w; name the checkpoint that you mean", c.Dir, chosen.Dir, c.Problem)
		case c.IsDenied():
			// A denial may pass, so no reader settles for less.
			if CompareWritten(c, chosen) > 0 {
				n.Doubt = fmt.Errorf("%s is newer than %s, and cannot be read; want access to it, or the name of a checkpoint: %w", c.Dir, chosen.Dir, c.Problem)
			} else if lacksResult || c.Joined.After(chosen.Joined) {
				warnf(q.Warn, "the run of %s is unknown: %v", c.Dir, c.Problem)
			}
		case c.Problem == nil:
			// Old versions wrote no origin, and a partial copy may lack it.
			if (q.Warn != nil || q.Purpose == ToUse) && chosen.Origin != nil && n.isNewer(ctx, c, chosen) {
				n.reportStandIn(q, fmt.Sprintf("%s is newer than %s, but its run is unknown: it has no %s", c.Dir, chosen.Dir, checkpoints.OriginName), "")
			}
		case !n.isNewer(ctx, c, chosen) && !n.mayEndLaterRun(ctx, c):
			warnf(q.Warn, "the run of %s is unknown: %v", c.Dir, c.Problem)
		case maySkip:
			n.reportStandIn(q, fmt.Sprintf("%s is newer than %s, but its run is unknown: %v", c.Dir, chosen.Dir, c.Problem), "")
		case n.Doubt == nil:
			n.Doubt = fmt.Errorf("%s is newer than %s, but its run is unknown: %w; name the checkpoint that you mean, such as %s/%[1]s",
				c.Dir, chosen.Dir, c.Problem, n.Store.URL())
		}
	}
}

// isNewer reports whether c was written after a run had reached the chosen checkpoint. Copying a
// store changes the times of its files, so the times inside the manifests come first.
func (n *Named) isNewer(ctx context.Context, c, chosen Checkpoint) bool {
	if c.Dir == chosen.Dir {
		return false
	}
	if chosen.IsShared { // its manifest has the time of an earlier run
		chosen.Written = chosen.Joined
		return CompareWritten(c, chosen) > 0
	}
	var r Reader
	c.sealed, _ = r.readTime(ctx, n.Store, c.Dir) // without one, the times of the files decide
	chosen.sealed, _ = r.readTime(ctx, n.Store, chosen.Dir)
	return compareSealed(c, chosen) > 0
}

// mayEndLaterRun reports whether any later run has trained to the step of c, and has no other
// checkpoint there. If runs share checkpoints, the times of the files do not show their order, but
// their curves still do.
func (n *Named) mayEndLaterRun(ctx context.Context, c Checkpoint) bool {
	if !n.IsStore {
		return false
	}
	for number := range curves.ListRunsAt(ctx, n.Store, c.Step) {
		if number < n.Number {
			break // a store may have hundreds of earlier runs
		}
		later := n.catalog.FindNumber(number)
		if number > n.Number && (later == nil || later.Newest().Step < c.Step) {
			return true
		}
	}
	return false
}

// findProblem describes the first matching checkpoint whose origin cannot be read, or returns nil.
func (n *Named) findProblem(matches func(Checkpoint) bool) error {
	for _, c := range n.catalog.Checkpoints {
		if c.Problem != nil && matches(c) {
			return fmt.Errorf("the run of %s is unknown: %w", c.Dir, c.Problem)
		}
	}
	return nil
}
