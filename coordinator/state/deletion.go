package state

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// A deletion has two entries, and the leader removes the job's files between them. So a leader that
// dies leaves a mark, from which the next one continues, and no file is left without a job.

// beginDeletion marks jobs, all or none.
func (s *State) beginDeletion(c *logpb.DeletionBegan) (Result, error) {
	next := State{s.view}
	v := &next.view
	for _, j := range c.Forgotten {
		if _, taken := v.jobs.get(j.SubmittedIndex); v.Job(j.Id) == nil {
			if taken || j.SubmittedIndex >= v.Index || !IsArchived(j) || j.Key != "" || len(checkJob(j)) > 0 {
				return Result{}, fmt.Errorf("delete job %s: %w: its record is not from this cluster's log", j.Id, ErrState)
			}
			v.putJob(nil, j)
		}
	}
	for _, id := range c.JobIds {
		old := v.Job(id)
		if old == nil || old.Deleting || c.Expired && old.Kept {
			continue
		}
		if err := CheckDeletable(old); err != nil {
			return Result{}, err
		}
		next.releaseKey(old)
		old = v.Job(id)
		j := proto.CloneOf(old)
		j.Deleting = true
		v.putJob(old, j)
	}
	s.view = *v
	return Result{}, nil
}

// keepJob exempts a job from expiry, or ends that.
func keepJob(j *logpb.Job, r *Result, at stamp, kept bool, person string) error {
	if j.Deleting {
		return fmt.Errorf("keep: %w: it is being deleted", ErrState)
	}
	if r.Duplicate, j.Kept = j.Kept == kept, kept; !IsArchived(j) {
		addEvent(j, at, history.Kept(kept, person))
	}
	return nil
}

// CheckDeletable returns an error unless the job has ended.
func CheckDeletable(j *logpb.Job) error {
	if !Ended(j) {
		return fmt.Errorf("job %s: %w: it is %s; cancel it first", j.Id, ErrState, describeState(j))
	}
	return nil
}

func (s *State) endDeletion(c *logpb.DeletionEnded) (Result, error) {
	for _, id := range c.JobIds {
		if j := s.view.Job(id); j.GetDeleting() {
			s.view.removeJob(j)
		}
	}
	return Result{}, nil
}
