package state

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// commitCheckpoint records a checkpoint of the current generation, once. It refuses a second state
// digest for the same step.
func commitCheckpoint(j *logpb.Job, r *Result, ms int64, c *logpb.CheckpointCommitted) error {
	cp := c.GetCheckpoint()
	if cp.GetStep() < 0 || cp.GetDirectory() == "" || cp.GetStateDigest() == "" {
		return fmt.Errorf("commit checkpoint: %w: step %d, directory %q, state digest %q",
			ErrInvalid, cp.GetStep(), cp.GetDirectory(), cp.GetStateDigest())
	}
	at, found := checkpointAt(j, cp.Step)
	if found && j.Checkpoints[at].StateDigest != cp.StateDigest {
		return fmt.Errorf("commit checkpoint at step %d: %w: digest %s, committed before with %s",
			cp.Step, ErrConflict, cp.StateDigest, j.Checkpoints[at].StateDigest)
	}
	// A repeated commit succeeds even if its generation has been replaced or the job has ended: the
	// equal digest proves that the state is the same.
	if found && (!cp.Final || j.Checkpoints[at].Final) && !c.Pause && j.Checkpoints[at].Refused == "" {
		r.Duplicate = true
		r.Retire = listDeletable(j, c.InUse)
		return nil
	}
	if err := requireCurrent(j, cp.Generation); err != nil {
		return fmt.Errorf("commit checkpoint at step %d: %w", cp.Step, err)
	}
	cp = proto.CloneOf(cp)
	cp.CommittedMs, cp.Refused, cp.Score = ms, "", takeScore(j, cp.Step)
	if found {
		cp.Score = j.Checkpoints[at].Score
		j.Checkpoints[at] = cp
	} else {
		j.Checkpoints = slices.Insert(j.Checkpoints, at, cp)
	}
	addEvent(j, ms, fmt.Sprintf("checkpoint at step %d committed: %s", cp.Step, cp.Directory))
	retireCheckpoints(j, cp, c.InUse, c.Evaluating)
	r.Retire = listDeletable(j, c.InUse)
	endByCheckpoint(j, ms, cp, c.Pause)
	return nil
}

func checkpointAt(j *logpb.Job, step int64) (int, bool) {
	return slices.BinarySearchFunc(j.Checkpoints, step, func(c *logpb.Checkpoint, step int64) int {
		return cmp.Compare(c.Step, step)
	})
}

// endByCheckpoint ends the job with its final checkpoint. If the gang was asked to store its state
// and to leave, the job is paused. If the gang was formed only to store its state, the job is
// queued again.
func endByCheckpoint(j *logpb.Job, ms int64, cp *logpb.Checkpoint, pause bool) {
	asked := j.Wish == logpb.JobAction_JOB_ACTION_PAUSE
	early := j.Demand.Steps > 0 && cp.Step < LastStep(j.Demand)
	switch {
	case asked && (pause || cp.Final && early):
		text := fmt.Sprintf("paused at step %d", cp.Step)
		if j.WishReason != "" {
			text += ": " + j.WishReason
		}
		changeState(j, ms, logpb.JobState_JOB_STATE_PAUSED, text)
	case cp.Final:
		changeState(j, ms, logpb.JobState_JOB_STATE_SUCCEEDED, fmt.Sprintf("finished at step %d", cp.Step))
	case pause && Current(j).StoreOnly && j.Wish == logpb.JobAction_JOB_ACTION_UNSPECIFIED:
		text := fmt.Sprintf("stored at step %d and queued again", cp.Step)
		if to := Current(j).YieldsTo; to != "" {
			text += "; job " + to + " gets the workers"
		}
		changeState(j, ms, logpb.JobState_JOB_STATE_QUEUED, text)
	}
}

// refuseCheckpoint marks a checkpoint that did not load, so that no generation resumes from it
// again.
func refuseCheckpoint(j *logpb.Job, r *Result, ms int64, c *logpb.CheckpointRefused) error {
	if err := requireCurrent(j, c.Generation); err != nil {
		return fmt.Errorf("refuse checkpoint %s: %w", c.Directory, err)
	}
	i := slices.IndexFunc(j.Checkpoints, func(cp *logpb.Checkpoint) bool { return cp.Directory == c.Directory })
	if i < 0 {
		return fmt.Errorf("refuse checkpoint %s: %w", c.Directory, ErrNotFound)
	}
	if j.Checkpoints[i].Refused != "" {
		r.Duplicate = true
		return nil
	}
	j.Checkpoints[i].Refused = BoundText(c.Error)
	addEvent(j, ms, fmt.Sprintf("checkpoint %s does not load and is passed over: %s", c.Directory, c.Error))
	return nil
}
