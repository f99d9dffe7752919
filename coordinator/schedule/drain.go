package schedule

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// storeDrainingState keeps the newest state of a gang that has ended if only draining members hold
// the state: these form a generation that stores it. Otherwise the draining members may end, and
// storeDrainingState returns false. others are the workers that can go on with the job.
func (s *scheduler) storeDrainingState(j *logpb.Job, g gang, others []string) bool {
	newest := max(j.ResumeStep, state.NewestCheckpoint(j).GetStep())
	for _, id := range others {
		newest = max(newest, s.heldStep(j, id))
	}
	var holders, draining []string
	for _, m := range g.members {
		if !m.left || !m.draining || s.v.Workers[m.WorkerId].Dismissed {
			continue
		}
		draining = append(draining, m.WorkerId)
		switch step := s.heldStep(j, m.WorkerId); {
		case step > newest:
			newest, holders = step, []string{m.WorkerId}
		case step == newest && len(holders) > 0:
			holders = append(holders, m.WorkerId)
		}
	}
	if len(holders) == 0 {
		for _, id := range draining {
			s.out.Dismissed[id] = true
		}
		return false
	}
	if pause, over := s.failurePause(j, newest, longestPause); !over {
		s.noteReason(j, "the state could not be stored; pausing for %v", pause)
		return true
	}
	next := s.newGeneration(j, holders, nil, j.NumericsClass)
	s.resumeFromHolders(j, next)
	next.StoreOnly, next.Restarts = true, g.Restarts
	why := "drain"
	if !s.v.Workers[holders[0]].Draining {
		why = "lack the labels of how.where"
	}
	next.Reason = fmt.Sprintf("all workers with the state at step %d %s; storing it on %s",
		newest, why, joinNames(holders))
	s.createGeneration(j, next, nil)
	return true
}
