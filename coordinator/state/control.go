package state

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// changeState changes the state of a job and adds the reason to its history.
func changeState(j *logpb.Job, ms int64, to logpb.JobState, reason string) {
	j.State, j.Reason, j.Wish, j.WishReason = to, BoundText(reason), logpb.JobAction_JOB_ACTION_UNSPECIFIED, ""
	if Ended(j) {
		j.EndedMs = max(ms, 1)
	}
	if to == logpb.JobState_JOB_STATE_FAILED {
		reason = "failed: " + reason
	}
	addEvent(j, ms, reason)
}

// controlJob pauses, resumes or cancels a job. A running gang cannot stop at once: the job records
// the action as a wish, and the leader carries it out with the gang.
func controlJob(j *logpb.Job, r *Result, ms int64, c *logpb.JobControlled) error {
	by := byPerson(c.Person)
	switch c.Action {
	case logpb.JobAction_JOB_ACTION_PAUSE:
		return pauseJob(j, r, ms, by, c.Why)
	case logpb.JobAction_JOB_ACTION_RESUME:
		return resumeJob(j, r, ms, by)
	case logpb.JobAction_JOB_ACTION_CANCEL:
		return cancelJob(j, r, ms, by)
	}
	return fmt.Errorf("%w: action %d, want pause, resume or cancel", ErrInvalid, c.Action)
}

// byPerson ends the text of an event. Commands of earlier versions name no person.
func byPerson(name string) string {
	if name == "" {
		return ""
	}
	return " by " + name
}

// pauseJob pauses a job. why is empty if a person asks for it.
func pauseJob(j *logpb.Job, r *Result, ms int64, by, why string) error {
	switch {
	case j.State == logpb.JobState_JOB_STATE_QUEUED && why != "":
		changeState(j, ms, logpb.JobState_JOB_STATE_PAUSED, "paused: "+why)
	case j.State == logpb.JobState_JOB_STATE_QUEUED:
		changeState(j, ms, logpb.JobState_JOB_STATE_PAUSED, "paused"+by+" before it ran")
	case j.State == logpb.JobState_JOB_STATE_PAUSED, j.Wish == logpb.JobAction_JOB_ACTION_PAUSE:
		r.Duplicate = true
	case j.State == logpb.JobState_JOB_STATE_RUNNING && j.Wish == logpb.JobAction_JOB_ACTION_UNSPECIFIED:
		j.Wish, j.WishReason = logpb.JobAction_JOB_ACTION_PAUSE, BoundText(why)
		if why == "" {
			addEvent(j, ms, "pause requested"+by)
		}
	default:
		return fmt.Errorf("pause: %w: it is %s", ErrState, describeState(j))
	}
	return nil
}

func resumeJob(j *logpb.Job, r *Result, ms int64, by string) error {
	switch {
	case j.State == logpb.JobState_JOB_STATE_PAUSED:
		changeState(j, ms, logpb.JobState_JOB_STATE_QUEUED, "resumed"+by)
	case j.Wish == logpb.JobAction_JOB_ACTION_PAUSE:
		j.Wish, j.WishReason = logpb.JobAction_JOB_ACTION_UNSPECIFIED, ""
		addEvent(j, ms, "pause withdrawn"+by)
	case !Ended(j) && j.Wish == logpb.JobAction_JOB_ACTION_UNSPECIFIED:
		r.Duplicate = true
	default:
		return fmt.Errorf("resume: %w: it is %s", ErrState, describeState(j))
	}
	return nil
}

func cancelJob(j *logpb.Job, r *Result, ms int64, by string) error {
	switch {
	case j.State == logpb.JobState_JOB_STATE_CANCELLED, j.Wish == logpb.JobAction_JOB_ACTION_CANCEL:
		r.Duplicate = true
	case Live(j):
		j.Wish, j.WishReason = logpb.JobAction_JOB_ACTION_CANCEL, ""
		addEvent(j, ms, "cancel requested"+by)
	case !Ended(j):
		changeState(j, ms, logpb.JobState_JOB_STATE_CANCELLED, "cancelled"+by+" while it had no workers")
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

func markFinishing(j *logpb.Job, r *Result, ms int64, generation uint64) error {
	if err := requireCurrent(j, generation); err != nil {
		return err
	}
	if j.State == logpb.JobState_JOB_STATE_FINISHING {
		r.Duplicate = true
		return nil
	}
	wish, why := j.Wish, j.WishReason
	changeState(j, ms, logpb.JobState_JOB_STATE_FINISHING, "the last step is done; storing the final checkpoint")
	j.Wish, j.WishReason = wish, why
	return nil
}

// finishJob pauses or cancels a live job, which needs a wish of a person, or queues the job again.
func finishJob(j *logpb.Job, ms int64, c *logpb.JobFinished) error {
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
	changeState(j, ms, c.State, c.Reason)
	return nil
}

func failJob(j *logpb.Job, r *Result, ms int64, c *logpb.JobFailed) error {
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
	changeState(j, ms, logpb.JobState_JOB_STATE_FAILED, c.Error)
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
