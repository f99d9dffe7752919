package progress

import (
	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// DescribeJob returns the state of a job without ExampleNoun, Step and Loss. The caller may know a
// newer step than the coordinators.
func DescribeJob(j *rpcpb.JobInfo) State {
	p := j.GetProgress()
	s := State{Steps: ringleader.Step(j.Steps), UsersPerSecond: p.GetUsersPerS(), TokensPerSecond: p.GetTokensPerS()}
	if n := len(j.Generations); n > 0 {
		s.Generation, s.Workers = ringleader.Generation(j.Generations[n-1].Number), len(j.Generations[n-1].Members)
	}
	if n := len(j.Checkpoints); n > 0 {
		s.Checkpoint = ringleader.Step(j.Checkpoints[n-1].Step)
	}
	switch j.State {
	case rpcpb.JobState_JOB_STATE_QUEUED, rpcpb.JobState_JOB_STATE_PAUSED:
		s.Waiting = j.Reason
	case rpcpb.JobState_JOB_STATE_SUCCEEDED, rpcpb.JobState_JOB_STATE_FAILED, rpcpb.JobState_JOB_STATE_CANCELLED:
		s.isOver = true
	}
	return s
}
