package state

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// commitCheckpoint records a checkpoint of the current generation, once. It refuses a second state
// digest for the same step.
func (s *State) commitCheckpoint(j *logpb.Job, r *Result, at stamp, c *logpb.CheckpointCommitted) error {
	cp := c.GetCheckpoint()
	if cp.GetStep() < 0 || cp.GetDirectory() == "" || cp.GetStateDigest() == "" {
		return fmt.Errorf("commit checkpoint: %w: step %d, directory %q, state digest %q",
			ErrInvalid, cp.GetStep(), cp.GetDirectory(), cp.GetStateDigest())
	}
	i, found := checkpointAt(j, cp.Step)
	isOwn := found && !j.Checkpoints[i].Inherited
	if isOwn && j.Checkpoints[i].StateDigest != cp.StateDigest {
		return fmt.Errorf("commit checkpoint at step %d: %w: digest %s, committed before with %s",
			cp.Step, ErrConflict, cp.StateDigest, j.Checkpoints[i].StateDigest)
	}
	// A repeated commit succeeds even if its generation has been replaced or the job has ended: the
	// equal digest proves that the state is the same.
	if isOwn && (!cp.Final || j.Checkpoints[i].Final) && !c.Pause && j.Checkpoints[i].Refused == "" {
		r.Duplicate = true
		r.Retire = listDeletable(j, c.InUse)
		return nil
	}
	if err := requireCurrent(j, cp.Generation); err != nil {
		return fmt.Errorf("commit checkpoint at step %d: %w", cp.Step, err)
	}
	cp = proto.CloneOf(cp)
	cp.CommittedMs, cp.Refused, cp.Score = at.ms, "", takeScore(j, cp.Step)
	isRepeated := isOwn && j.Checkpoints[i].Refused == "" && j.Demand.Inherits
	if found {
		cp.Score = j.Checkpoints[i].Score
		j.Checkpoints[i] = cp
	} else {
		j.Checkpoints = slices.Insert(j.Checkpoints, i, cp)
	}
	j.Restored = false
	j.Pruned = false
	j.SearchAfter = c.SearchAfter
	if !isRepeated {
		addEvent(j, at, history.Checkpoint(cp.Step, cp.Directory))
	}
	inheritCheckpoints(j, c.Inherited, c.InheritedMetric)
	if s.view.logVersion >= RunsVersion && !cp.Nan {
		joinRun(j)
	}
	s.retireCheckpoints(j, cp, c.InUse, c.Evaluating)
	r.Retire = listDeletable(j, c.InUse)
	endByCheckpoint(j, at, c)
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
func endByCheckpoint(j *logpb.Job, at stamp, c *logpb.CheckpointCommitted) {
	cp, pause := c.Checkpoint, c.Pause
	asked := j.Wish == logpb.JobAction_JOB_ACTION_PAUSE
	early := j.Demand.Steps > 0 && cp.Step < LastStep(j.Demand) && c.Stopped == ""
	switch {
	case asked && (pause || cp.Final && early):
		changeState(j, at, logpb.JobState_JOB_STATE_PAUSED, history.Paused(cp.Step, j.WishReason))
	case cp.Final:
		atStop := cp.Step > 0 && cp.Step == j.Demand.StopAt && cp.Step != j.Demand.Steps
		changeState(j, at, logpb.JobState_JOB_STATE_SUCCEEDED, history.SucceededWith(cp.Step, atStop, c.Stopped, c.EvaluationError))
	case pause && Current(j).StoreOnly && j.Wish == logpb.JobAction_JOB_ACTION_UNSPECIFIED:
		changeState(j, at, logpb.JobState_JOB_STATE_QUEUED, history.Stored(cp.Step, Current(j).YieldsTo))
	}
}

// refuseCheckpoint marks a checkpoint that did not load, so that no generation resumes from it
// again.
func refuseCheckpoint(j *logpb.Job, r *Result, at stamp, c *logpb.CheckpointRefused) error {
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
	addEvent(j, at, history.CheckpointRefused(j.Checkpoints[i].Step, c.Directory, c.Error))
	return nil
}
