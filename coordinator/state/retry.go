package state

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// retryJob queues a failed or cancelled job again, or withdraws a cancellation that is not done.
// Any other job may still succeed or has succeeded, so a repeated retry has no effect.
func (s *State) retryJob(j *logpb.Job, r *Result, at stamp, person string) error {
	switch {
	case j.Deleting:
		return fmt.Errorf("retry: %w: it is being deleted", ErrState)
	case j.Wish == logpb.JobAction_JOB_ACTION_CANCEL:
		j.Wish = logpb.JobAction_JOB_ACTION_UNSPECIFIED
		addEvent(j, at, history.CancelWithdrawn(person))
		return nil
	case j.State != logpb.JobState_JOB_STATE_FAILED && j.State != logpb.JobState_JOB_STATE_CANCELLED:
		r.Duplicate = true
		return nil
	case IsArchived(j) || IsBroken(j):
		return fmt.Errorf("retry: %w: the record of its checkpoints is gone; submit its file under another key, with --resume %s", ErrState, j.Demand.Store)
	}
	if !s.view.hasQueue(j.Demand.Queue) {
		return fmt.Errorf("retry: %w", s.view.missingQueue(j.Demand.Queue))
	}
	if err := s.checkRoom(j.Demand, func(other *logpb.Job) bool { return SameStore(other.Demand, j.Demand) }); err != nil {
		return fmt.Errorf("retry: %w", err)
	}
	j.EndedMs, j.Disputes = 0, nil // the second dispute about a step would fail the job again
	changeState(j, at, logpb.JobState_JOB_STATE_QUEUED, history.Retried(person))
	return nil
}

// renewRights replaces the rights in a job's admission. It counts as a change, because a JobChanged
// or a DataPinned that was made before has the earlier rights.
func renewRights(j *logpb.Job, rights *logpb.Admission) error {
	a := j.Demand.Admission
	if a == nil || rights == nil {
		return fmt.Errorf("renew rights: %w: want an admission", ErrInvalid)
	}
	a.Limited, a.TokenQueue, a.TokenSerial = rights.Limited, rights.TokenQueue, rights.TokenSerial
	j.Changes++
	return nil
}

// checkRoom returns an error if a job that has not ended conflicts with a job that is to be queued
// with the store of d, or if there are too many jobs. Two jobs in one store would look like one
// run, and the retention of one would delete the checkpoints of the other. Only jobs that have a
// place in common can conflict.
func (s *State) checkRoom(d *logpb.Demand, conflicts func(*logpb.Job) bool) error {
	for _, place := range listPlaces(d) {
		if _, used := s.view.stores.get(place); !used {
			continue
		}
		for j := range s.view.Jobs() {
			if j.Deleting && SameStore(j.Demand, d) {
				return fmt.Errorf("%w: how.store %s is being deleted with job %s; try again later", ErrState, d.GetStore(), j.Id)
			}
			if !Ended(j) && conflicts(j) {
				return fmt.Errorf("%w: how.store %s belongs to job %s, which has not ended; want a store for each job",
					ErrState, d.GetStore(), j.Id)
			}
		}
	}
	if n := s.view.unfinished; n >= MaxLiveJobs {
		return fmt.Errorf("%w: %d jobs have not ended, at most %d are kept", ErrFull, n, MaxLiveJobs)
	}
	return nil
}

// SameStore reports whether two jobs write their checkpoints to the same folder or URL. One of them
// may name the folder through a symbolic link.
func SameStore(a, b *logpb.Demand) bool {
	x, y := listPlaces(a), listPlaces(b)
	return x[0] == y[0] || x[1] == y[1]
}

// listPlaces returns the folder or URL of a job's store: as named, and without symbolic links.
func listPlaces(d *logpb.Demand) [2]string {
	place := func(url string) string { return strings.TrimRight(strings.TrimPrefix(url, "file://"), "/") }
	return [2]string{place(d.GetStore()), place(cmp.Or(d.GetStorePlace(), d.GetStore()))}
}
