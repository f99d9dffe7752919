package schedule

import (
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

func timeLimit(j *logpb.Job) time.Duration {
	return time.Duration(j.Demand.TimeLimitMs) * time.Millisecond
}

// endsBy returns when a job reaches its time limit if it has workers from now on. limited is false
// if the job has no limit.
func (k *cluster) endsBy(c *claim) (at time.Time, limited bool) {
	return k.now.Add(max(0, timeLimit(c.Job)-k.v.Trained[c.Id])), c.Demand.TimeLimitMs > 0
}

// isAtTimeLimit reports whether a job has had workers for as long as how.time_limit allows, and is
// not on its way to pause or end.
func (k *cluster) isAtTimeLimit(c *claim) bool {
	if last := state.LastStep(c.Demand); last > 0 && !c.isQueued() && k.v.Halted[c.Id] > 0 && k.v.Steps[c.Id].Step >= last {
		return false // only its last evaluation is left
	}
	return c.Demand.TimeLimitMs > 0 && k.v.Trained[c.Id] >= timeLimit(c.Job) &&
		(c.isQueued() || c.State == logpb.JobState_JOB_STATE_RUNNING && !c.hasWish() && !state.Current(c.Job).StoreOnly)
}

// pauseAtLimit pauses a job. A gang stores a checkpoint first.
func (r *reconciler) pauseAtLimit(c *claim) {
	r.addCommand(&logpb.Command{Command: &logpb.Command_JobControlled{JobControlled: &logpb.JobControlled{
		JobId: c.Id, Action: logpb.JobAction_JOB_ACTION_PAUSE,
		Why: history.TimeLimit(timeLimit(c.Job)), TrainedMs: r.v.Trained[c.Id].Milliseconds(),
	}}})
}

// IsPausedAtLimit reports whether a paused job has used up the time limit that it has now. If it
// were resumed, the next decision would pause it again. The pause of an earlier version may be
// newer than the job's mark, so its reason counts too.
func IsPausedAtLimit(j *logpb.Job) bool {
	if j.GetState() != logpb.JobState_JOB_STATE_PAUSED || j.Demand.TimeLimitMs == 0 {
		return false
	}
	return j.Mark.GetTrainedMs() >= j.Demand.TimeLimitMs || history.WasPausedAt(j, timeLimit(j))
}
