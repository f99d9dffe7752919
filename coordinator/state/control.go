package state

import (
	"cmp"
	"fmt"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// changeState changes the state of a job and adds the reason to its history.
func changeState(j *logpb.Job, at stamp, to logpb.JobState, reason history.Line) {
	j.State, j.Reason, j.Wish, j.WishReason = to, BoundText(reason.Text), logpb.JobAction_JOB_ACTION_UNSPECIFIED, ""
	j.MayMove = j.MayMove && to == logpb.JobState_JOB_STATE_QUEUED
	if Ended(j) {
		j.EndedMs = max(at.ms, 1)
	}
	if to == logpb.JobState_JOB_STATE_FAILED {
		reason = history.AsFailure(reason)
	}
	addEvent(j, at, reason)
}

// controlJob pauses, resumes or cancels a job. A running gang cannot stop at once: the job records
// the action as a wish, and the leader carries it out with the gang.
func controlJob(j *logpb.Job, r *Result, at stamp, c *logpb.JobControlled) error {
	switch c.Action {
	case logpb.JobAction_JOB_ACTION_PAUSE:
		return pauseJob(j, r, at, c)
	case logpb.JobAction_JOB_ACTION_RESUME:
		return resumeJob(j, r, at, c)
	case logpb.JobAction_JOB_ACTION_CANCEL:
		return cancelJob(j, r, at, c.Person)
	case logpb.JobAction_JOB_ACTION_KEEP, logpb.JobAction_JOB_ACTION_UNKEEP:
		return keepJob(j, r, at, c.Action == logpb.JobAction_JOB_ACTION_KEEP, c.Person)
	}
	return fmt.Errorf("%w: action %d, want pause, resume, cancel, keep or unkeep", ErrInvalid, c.Action)
}

// pauseJob pauses a job, because a person asks for it or at its time limit.
func pauseJob(j *logpb.Job, r *Result, at stamp, c *logpb.JobControlled) error {
	if c.TrainedMs > j.Mark.GetTrainedMs() {
		j.Mark = cmp.Or(j.Mark, &logpb.Mark{})
		j.Mark.TrainedMs = c.TrainedMs
	}
	switch {
	case j.State == logpb.JobState_JOB_STATE_QUEUED:
		changeState(j, at, logpb.JobState_JOB_STATE_PAUSED, history.PausedInQueue(c.Person, c.Why))
	case j.State == logpb.JobState_JOB_STATE_PAUSED, j.Wish == logpb.JobAction_JOB_ACTION_PAUSE:
		r.Duplicate = true
	case j.State == logpb.JobState_JOB_STATE_RUNNING && j.Wish == logpb.JobAction_JOB_ACTION_UNSPECIFIED:
		j.Wish, j.WishReason = logpb.JobAction_JOB_ACTION_PAUSE, BoundText(c.Why)
		if c.Why == "" {
			addEvent(j, at, history.PauseRequested(c.Person))
		}
	default:
		return fmt.Errorf("pause: %w: it is %s", ErrState, describeState(j))
	}
	return nil
}

func resumeJob(j *logpb.Job, r *Result, at stamp, c *logpb.JobControlled) error {
	switch {
	case j.State == logpb.JobState_JOB_STATE_PAUSED:
		changeState(j, at, logpb.JobState_JOB_STATE_QUEUED, history.Resumed(c.Person))
	case j.Wish == logpb.JobAction_JOB_ACTION_PAUSE:
		j.Wish, j.WishReason = logpb.JobAction_JOB_ACTION_UNSPECIFIED, ""
		addEvent(j, at, history.PauseWithdrawn(c.Person))
	case !Ended(j) && j.Wish == logpb.JobAction_JOB_ACTION_UNSPECIFIED:
		r.Duplicate = true
	default:
		return fmt.Errorf("resume: %w: it is %s", ErrState, describeState(j))
	}
	if c.MayMove && !j.MayMove {
		j.MayMove, r.Duplicate = true, false
		addEvent(j, at, history.MoveAllowed(c.Person))
	}
	return nil
}

func cancelJob(j *logpb.Job, r *Result, at stamp, person string) error {
	switch {
	case j.State == logpb.JobState_JOB_STATE_CANCELLED, j.Wish == logpb.JobAction_JOB_ACTION_CANCEL:
		r.Duplicate = true
	case Live(j):
		j.Wish, j.WishReason = logpb.JobAction_JOB_ACTION_CANCEL, ""
		addEvent(j, at, history.CancelRequested(person))
	case !Ended(j):
		changeState(j, at, logpb.JobState_JOB_STATE_CANCELLED, history.CancelledInQueue(person))
	default:
		return fmt.Errorf("cancel: %w: it is %s", ErrState, describeState(j))
	}
	return nil
}

func describeState(j *logpb.Job) string {
	if j.Wish == logpb.JobAction_JOB_ACTION_CANCEL {
		return StateName(j.State) + " and being cancelled"
	}
	return StateName(j.State)
}

func markFinishing(j *logpb.Job, r *Result, at stamp, generation uint64) error {
	if err := requireCurrent(j, generation); err != nil {
		return err
	}
	if j.State == logpb.JobState_JOB_STATE_FINISHING {
		r.Duplicate = true
		return nil
	}
	wish, why := j.Wish, j.WishReason
	changeState(j, at, logpb.JobState_JOB_STATE_FINISHING, history.Finishing(LastStep(j.Demand)))
	j.Wish, j.WishReason = wish, why
	return nil
}

// finishJob pauses or cancels a live job, which needs a wish of a person, or queues the job again.
func finishJob(j *logpb.Job, at stamp, c *logpb.JobFinished) error {
	want := logpb.JobAction_JOB_ACTION_UNSPECIFIED
	switch c.State {
	case logpb.JobState_JOB_STATE_QUEUED:
	case logpb.JobState_JOB_STATE_PAUSED:
		want = logpb.JobAction_JOB_ACTION_PAUSE
	case logpb.JobState_JOB_STATE_CANCELLED:
		want = logpb.JobAction_JOB_ACTION_CANCEL
	default:
		return fmt.Errorf("finish: %w: state %s, want paused, cancelled or queued", ErrInvalid, StateName(c.State))
	}
	if !Live(j) || j.Wish != want {
		return fmt.Errorf("finish as %s: %w: it is %s and there is no such request",
			StateName(c.State), ErrState, describeState(j))
	}
	changeState(j, at, c.State, lineOf(c.Detail, c.Reason))
	return nil
}

func failJob(j *logpb.Job, r *Result, at stamp, c *logpb.JobFailed) error {
	if Ended(j) {
		if j.State == logpb.JobState_JOB_STATE_FAILED {
			r.Duplicate = true
			return nil
		}
		return fmt.Errorf("fail: %w: it is %s", ErrState, describeState(j))
	}
	if c.Generation != 0 {
		if err := requireCurrent(j, c.Generation); err != nil {
			return err
		}
	}
	changeState(j, at, logpb.JobState_JOB_STATE_FAILED, lineOf(c.Detail, c.Error))
	return nil
}

// requireCurrent returns an error unless the job is live in this generation.
func requireCurrent(j *logpb.Job, generation uint64) error {
	if !Live(j) {
		return fmt.Errorf("%w: it is %s", ErrState, describeState(j))
	}
	if now := Current(j).GetNumber(); generation != now {
		return fmt.Errorf("generation %d: %w: the job is in generation %d", generation, ErrStale, now)
	}
	return nil
}
