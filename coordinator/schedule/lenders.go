package schedule

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// lender is a gang that can give up members.
type lender struct {
	job     *logpb.Job
	members []string // that can go on, by rank
	spare   int      // how many of them the gang can do without
	leaving bool     // the gang stores its state, and then all members are free
}

// findLenders lists the gangs that can give up members, the last in the order of jobs first.
func (s *scheduler) findLenders(jobs []*logpb.Job) {
	top, queues := int32(math.MinInt32), false
	for _, j := range jobs {
		top = max(top, j.Demand.Priority)
		queues = queues || j.Demand.Queue != jobs[0].Demand.Queue
	}
	for _, j := range slices.Backward(jobs) {
		if j.State != logpb.JobState_JOB_STATE_RUNNING || s.loans.from[j.Id] != nil || j.Demand.Priority == top && !queues {
			continue
		}
		members, whole := s.listStaying(j)
		l := &lender{job: j, members: members, leaving: state.Current(j).StoreOnly}
		if !l.leaving && len(s.v.Excluded[j.Id]) > 0 {
			l.members = slices.DeleteFunc(members, func(id string) bool { return s.isExcluded(j.Id, id) })
		}
		l.spare = len(l.members)
		if !l.leaving {
			l.spare = max(0, l.spare-int(j.Demand.MinWorkers))
		}
		switch {
		case !whole || j.Wish != logpb.JobAction_JOB_ACTION_UNSPECIFIED || l.spare == 0 && !j.Demand.Pausable:
		case !l.leaving && s.now.Before(s.restsUntil(j)):
			s.loans.resting = cmp.Or(s.loans.resting, j)
		default:
			s.loans.lenders = append(s.loans.lenders, l)
		}
	}
}

// restsUntil returns when the gang may give up workers for another job, or take workers back. No
// gang does so twice within RestTime.
func (s *scheduler) restsUntil(j *logpb.Job) time.Time {
	ms := state.Current(j).GetResizedMs()
	if ms == 0 {
		return time.Time{}
	}
	last := time.UnixMilli(ms)
	if last.After(s.now) {
		last = s.v.Since // an earlier leader, whose clock is ahead, resized the gang
	}
	return last.Add(s.policy.RestTime)
}

// countLendable returns how many members of a gang may go to the job, besides free workers and
// those that were picked already. In its own queue, a job takes from lower priorities. whole
// reports whether the gang may end for that.
func (s *scheduler) countLendable(j *logpb.Job, l *lender, free int, picked []pick) (n int, whole bool) {
	to, from := s.shareOf(j), s.shareOf(l.job)
	if l.leaving || to.queue == from.queue && j.Demand.Priority > l.job.Demand.Priority {
		return len(l.members), true
	}
	if to.queue == from.queue {
		return 0, false
	}
	taken := 0
	for _, m := range picked {
		if s.shareOf(m.job) == from {
			taken++
		}
	}
	n = to.countOwed(free+len(picked), from, taken)
	return n, n > 0 && from.planned-taken-int(from.Guarantee) >= len(l.members)
}

// pick is a member of a gang that another job could get.
type pick struct {
	*lender
	worker string
}

// pickSpare returns workers that other gangs can do without, so that the job has up to most with
// the free ones.
func (s *scheduler) pickSpare(j *logpb.Job, pools []*pool, free, most int) (picked []pick) {
	for _, l := range s.loans.lenders {
		if free+len(picked) >= most {
			break
		}
		if l.spare > 0 {
			n, _ := s.countLendable(j, l, free, picked)
			picked = append(picked, s.pickMembers(j, pools, l, min(l.spare, n, most-free-len(picked)))...)
		}
	}
	return picked
}

// pickGangs returns the workers that the job lacks: with the free ones, it then has the number
// least, if gangs that can be paused have them. The other gangs give what they can do without.
func (s *scheduler) pickGangs(j *logpb.Job, pools []*pool, free, least int) (picked []pick) {
	for _, whole := range []bool{false, true} {
		for _, l := range s.loans.lenders {
			if free+len(picked) >= least {
				break
			}
			n, mayEnd := s.countLendable(j, l, free, picked)
			switch {
			case l.job.Demand.Pausable != whole:
			case whole && mayEnd:
				picked = append(picked, s.pickMembers(j, pools, l, len(l.members))...)
			case !whole:
				picked = append(picked, s.pickMembers(j, pools, l, min(l.spare, n, least-free-len(picked)))...)
			}
		}
	}
	return picked
}

// pickMembers returns up to n members of a gang that the job can use, the last ranks first.
func (s *scheduler) pickMembers(j *logpb.Job, pools []*pool, l *lender, n int) (picked []pick) {
	for _, id := range slices.Backward(l.members) {
		if len(picked) == n {
			break
		}
		if slices.Contains(pools, s.zoneOf(j).findPool(s.v.State.Worker(id))) && !s.isExcluded(j.Id, id) &&
			!s.isExcluded(AllJobs, id) {
			picked = append(picked, pick{l, id})
		}
	}
	return picked
}
