package schedule

import (
	"fmt"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// pauseAtLimit pauses a job that has had workers for as long as how.time_limit allows. A gang
// stores a checkpoint first. It returns false if the job may go on.
func (s *scheduler) pauseAtLimit(j *logpb.Job) bool {
	limit := time.Duration(j.Demand.TimeLimitMs) * time.Millisecond
	running := j.State == logpb.JobState_JOB_STATE_RUNNING &&
		j.Wish == logpb.JobAction_JOB_ACTION_UNSPECIFIED && !state.Current(j).StoreOnly
	if limit == 0 || s.v.Trained[j.Id] < limit || !running && j.State != logpb.JobState_JOB_STATE_QUEUED {
		return false
	}
	s.addCommand(&logpb.Command{Command: &logpb.Command_JobControlled{JobControlled: &logpb.JobControlled{
		JobId: j.Id, Action: logpb.JobAction_JOB_ACTION_PAUSE,
		Why: describeLimit(j),
	}}})
	return true
}

func describeLimit(j *logpb.Job) string {
	limit := time.Duration(j.Demand.TimeLimitMs) * time.Millisecond
	return fmt.Sprintf("it has had workers for how.time_limit, %v", limit)
}

// IsPausedAtLimit reports whether a paused job has used up the time limit that it has now. If it
// were resumed, the next decision would pause it again. The newest mark may be older than the
// pause, so the reason counts too: its ends, since a person's name may stand between them.
func IsPausedAtLimit(j *logpb.Job) bool {
	if j.GetState() != logpb.JobState_JOB_STATE_PAUSED || j.Demand.TimeLimitMs == 0 {
		return false
	}
	why := describeLimit(j)
	return j.GetMark().GetTrainedMs() >= j.Demand.TimeLimitMs ||
		strings.HasSuffix(j.Reason, why) || strings.HasPrefix(j.Reason, "paused: "+why)
}
