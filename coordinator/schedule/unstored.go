package schedule

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// A job that ends or pauses stores its state first. If the store takes nothing for long, one worker
// waits with the state, and the other members are free for other jobs.

// isUnstored reports whether a job has nothing left to compute and its state cannot be stored.
func (s *scheduler) isUnstored(j *logpb.Job) bool {
	since, unstored := s.v.Unstored[j.Id]
	idle := j.State == logpb.JobState_JOB_STATE_FINISHING || j.Wish == logpb.JobAction_JOB_ACTION_PAUSE
	return unstored && idle && j.Wish != logpb.JobAction_JOB_ACTION_CANCEL && s.now.Sub(since) >= s.policy.YieldDelay
}

// releaseIdleMembers asks a steady gang to leave if its state cannot be stored. keepStateOnOne
// forms the next generation.
func (s *scheduler) releaseIdleMembers(j *logpb.Job) bool {
	g := state.Current(j)
	if len(g.Members) == 1 || !s.isUnstored(j) {
		return false
	}
	s.out.Asks[j.Id] = Ask{g.Number, Regroup, "its state cannot be stored, and one worker can wait with the state"}
	return true
}

// keepStateOnOne forms a generation of one member, which only stores the state. It returns false if
// no member holds a state that is newer than the newest checkpoint.
func (s *scheduler) keepStateOnOne(j *logpb.Job, g gang) bool {
	keeper, newest := "", max(j.ResumeStep, state.NewestCheckpoint(j).GetStep())
	for _, m := range g.members {
		if step := s.heldStep(j, m.WorkerId); m.left && !m.draining && step > newest {
			keeper, newest = m.WorkerId, step
		}
	}
	if keeper == "" {
		return false
	}
	next := s.newGeneration(j, []string{keeper}, nil, j.NumericsClass)
	s.resumeFromHolders(j, next)
	next.StoreOnly, next.Restarts = true, g.Restarts
	next.Reason = fmt.Sprintf("the state at step %d cannot be stored; worker %s waits with it, and the others are free",
		newest, keeper)
	s.createGeneration(j, next, nil)
	return true
}
