package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

var errFoundLater = errors.New("the store has a later checkpoint")

// reportRescued tells the leader about the checkpoints that workers have completed without it, and
// whether there are any. The next generation then resumes from the newest. A store that cannot be
// searched costs only their steps.
func (s *stateSource) reportRescued(ctx context.Context) (isFound bool) {
	as := s.as
	store := s.as.store(s.stores.openerFor(as.JobId))
	err := store.UseOnce(ctx, func(ctx context.Context, store checkpoints.Store) error {
		listing, cancel := context.WithTimeout(ctx, time.Duration(s.as.spec.How.Deadlines.Assemble)/2)
		defer cancel()
		found, err := listOwnCheckpoints(listing, as, store, as.GetSeekAfter(), s.end.lastStep())
		if err != nil {
			return err
		}
		for _, c := range found {
			if hasRival(found, c) {
				s.replica.note(fmt.Sprintf("workers have left different states of step %d in the store, and the job takes none of them", c.Step))
				continue
			}
			st, _, err := checkpoints.Load(ctx, store, c.Directory)
			if checkpoints.IsDamage(err) {
				continue // its writer has died before it could read it back
			} else if err == nil {
				err = s.records.completeStore(ctx, store)
			}
			if err != nil {
				return err
			}
			isFound = true
			s.leader.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_ManifestWritten{ManifestWritten: &rpcpb.ManifestWritten{
				JobId: as.JobId, Generation: as.Generation, Checkpoint: c, Alone: true, Inheritance: s.records.inherited(), Nan: st.FindOptimizerNaN(),
			}}})
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		s.log.Warn("look for checkpoints that the leader does not know", "job", as.JobId, "error", err)
	}
	return isFound
}
