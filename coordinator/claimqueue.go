package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// A job's first worker writes the job's queue into the claim of its store. That would open the
// earlier models there to a new team, so the leader first applies the rule of a move: see
// queuemove.go. If the rule objects, the worker is told no queue, and the store becomes private.

// planSharing decides whether the claim of a store may name the queue of a job that is about to
// take it. It warns if the store will not be shared as before, or as the queue suggests.
func (c *Coordinator) planSharing(ctx context.Context, v state.View, j *logpb.Job) (staysPrivate bool, warning string) {
	at, to := c.locateStore(j.Demand.Store), j.Demand.Queue
	if !c.managesStore(at) || at.Base() == j.Id || j.Demand.Admission.GetGuest() {
		return false, ""
	}
	ctx, cancel := context.WithTimeout(ctx, claimsLimit)
	defer cancel()
	var from, obstacle string
	err := c.useStore(ctx, at, func(store checkpoints.Store) error {
		claimed, err := claim.Read(ctx, store)
		if from = claimed.Queue; err != nil || from == to {
			return err
		}
		obstacle, err = findOtherQueue(ctx, v, store, j, claimed)
		return err
	})
	if err != nil && !errors.Is(err, checkpoints.ErrNotExist) && !isSharedWith(v, j) {
		obstacle = fmt.Sprintf("it cannot be read (%v); to try again, run `ringleader job set %s how.queue=%s`", err, j.Id, to)
	}
	switch {
	case obstacle != "" && findTeam(v, to) != "":
		warning = fmt.Sprintf("the job's store is not shared with queue %s, because %s", to, obstacle)
	case from != to && findTeam(v, from) != "" && findTeam(v, to) == "":
		warning = fmt.Sprintf("the job's store was shared with queue %s; once the job starts, it is not shared any more", from)
	}
	return obstacle != "", warning
}

// isSharedWith reports whether the state shows that a store's claim has the queue of a job already.
func isSharedWith(v state.View, j *logpb.Job) bool {
	others := listJobsIn(v, j.Demand.Store)
	return len(others) > 0 && !slices.ContainsFunc(others, func(other *logpb.Job) bool {
		return other.Demand.Queue != j.Demand.Queue || other.Demand.Admission.GetPrivateStore()
	})
}

// findClaimQueue returns the queue that a job's worker writes into the claim. A job that is retried
// may find the files of later jobs in its store.
func findClaimQueue(v state.View, j *logpb.Job) string {
	isLater := func(other *logpb.Job) bool {
		return other.SubmittedIndex > j.SubmittedIndex && other.Demand.Queue != j.Demand.Queue && hasFiles(other)
	}
	if j.Demand.Admission.GetPrivateStore() || slices.ContainsFunc(listJobsIn(v, j.Demand.Store), isLater) {
		return ""
	}
	return j.Demand.Queue
}

func hasFiles(j *logpb.Job) bool { return len(j.Generations) > 0 || state.IsArchived(j) }
