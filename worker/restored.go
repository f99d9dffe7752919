package worker

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// seekLaterCheckpoints looks into the store of a job whose record comes from a backup. If the job
// has stored later checkpoints since, it tells the leader and returns an error, so that the next
// generation resumes from the newest.
func (s *stateSource) seekLaterCheckpoints(ctx context.Context) error {
	as := s.as
	var found []*rpcpb.CheckpointInfo
	store := s.as.store(s.open)
	err := store.Use(ctx, func(ctx context.Context, store checkpoints.Store) (err error) {
		found, err = listOwnCheckpoints(ctx, as, store, -1, s.end.lastStep())
		return err
	})
	switch {
	case errors.Is(err, checkpoints.ErrDenied), checkpoints.IsDamage(err):
		s.replica.note(fmt.Sprintf("the job goes on from what the backup knows, since its store cannot be searched: %v", err))
		return nil
	case err != nil:
		return s.as.blameSelf(err)
	case len(found) == 0 || found[len(found)-1].Step <= as.ResumeStep:
		return nil
	}
	s.leader.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_CheckpointsFound{
		CheckpointsFound: &rpcpb.CheckpointsFound{JobId: as.JobId, Generation: as.Generation, Checkpoints: found},
	}})
	return fmt.Errorf("the store has a checkpoint of step %d, which the backup lacks", found[len(found)-1].Step)
}

// listOwnCheckpoints returns the complete checkpoints of the job's run after a step, by increasing
// step. It leaves out those of other runs, which may have other bits and which the job must not
// delete. end is the job's last step.
func listOwnCheckpoints(
	ctx context.Context, as *assignment, store checkpoints.Store, after int64, end ringleader.Step,
) (own []*rpcpb.CheckpointInfo, _ error) {
	all, err := checkpoints.List(ctx, store, "")
	all = slices.DeleteFunc(all, func(f checkpoints.Found) bool { return !f.Committed || int64(f.Step) <= after })
	if err != nil || len(all) == 0 {
		return nil, err
	}
	lists, err := written.Read(ctx, store)
	if err != nil {
		return nil, err
	}
	for _, f := range slices.Backward(all) {
		if path.Base(f.Dir) != f.Dir || f.Step > end {
			continue
		}
		isOwn, err := mayAdopt(ctx, as, store, f, lists.Writers(f.Dir, 0), end)
		if err != nil {
			return nil, err
		} else if !isOwn {
			continue
		}
		m, sum, err := checkpoints.ReadManifest(ctx, store, f.Dir)
		if checkpoints.IsDamage(err) {
			continue
		} else if err != nil {
			return nil, err
		}
		if m.Job == as.spec.What.Digest() && m.Dir() == f.Dir && (as.hasClassOf(m) || as.spec.What.Mixed == "allow") {
			own = append(own, &rpcpb.CheckpointInfo{Step: int64(f.Step), Directory: f.Dir, StateDigest: m.State.String(), ManifestSha256: sum})
		}
	}
	return own, nil
}

// hasRival reports whether a list has a different state of a checkpoint's step.
func hasRival(all []*rpcpb.CheckpointInfo, c *rpcpb.CheckpointInfo) bool {
	return slices.ContainsFunc(all, func(other *rpcpb.CheckpointInfo) bool { return other != c && other.Step == c.Step })
}

// mayAdopt reports whether a checkpoint may become one of the job's. writers are the jobs that are
// known to have written it. Only a restored job takes one that it has not written itself: a job
// that the backup lacks may have continued the run, and deleted the checkpoints before.
func mayAdopt(ctx context.Context, as *assignment, store checkpoints.Store, f checkpoints.Found, writers []string, end ringleader.Step) (bool, error) {
	isWriter := slices.Contains(writers, as.JobId)
	if !isWriter && !as.Restored {
		return false, nil
	}
	recorded, err := checkpoints.ReadOrigin(ctx, store, f.Dir)
	if checkpoints.IsDamage(err) || errors.Is(err, checkpoints.ErrDenied) {
		return isWriter, nil
	} else if err != nil {
		return false, err
	}
	own := as.origin
	isSameRun := slices.ContainsFunc(recorded.ListWriters(), own.IsSameRun)
	switch {
	case recorded == nil || own == nil: // an earlier version wrote it, or admitted the job
		return isWriter || isSameRun && writers == nil, nil
	case !isWriter && recorded.End != nil && f.Step < end:
		return false, nil // a different job's result, which retention would delete
	}
	return isSameRun, nil
}
