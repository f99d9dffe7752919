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
		g := j.Generations[n-1]
		s.Generation, s.Workers = ringleader.Generation(g.Number), len(g.Members)-len(g.Absent)
		if len(g.Absent) > 0 && j.EndedMs == 0 {
			s.Waiting = j.Reason
		}
	}
	if n := len(j.Checkpoints); n > 0 {
		s.Checkpoint = ringleader.Step(j.Checkpoints[n-1].Step)
	}
	switch j.State {
	case rpcpb.JobState_JOB_STATE_QUEUED, rpcpb.JobState_JOB_STATE_PAUSED:
		s.Waiting, s.Workers = j.Reason, 0
	case rpcpb.JobState_JOB_STATE_SUCCEEDED, rpcpb.JobState_JOB_STATE_FAILED, rpcpb.JobState_JOB_STATE_CANCELLED:
		s.isOver = true
	}
	return s
}
