package schedule

import (
	"cmp"
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// share is what a queue has of one kind of device, and what it may have. The default queue has no
// guarantee and no limit.
type share struct {
	*logpb.Quota
	shareKey
	weight int32
	used   int // members of its gangs, also of those that this decision forms
	// used, after the jobs that come first in the order of jobs, or after the loans so far
	planned int
}

type shareKey struct{ queue, device string }

// shareOf returns the share that the job's workers count for.
func (s *scheduler) shareOf(j *logpb.Job) *share {
	key := shareKey{j.Demand.Queue, j.Demand.Device}
	if s.last != nil && s.last.shareKey == key {
		return s.last
	}
	if s.last = s.shares[key]; s.last != nil {
		return s.last
	}
	x := &share{shareKey: key, weight: 1, Quota: &logpb.Quota{}}
	if q := s.v.State.Queue(key.queue); q != nil {
		x.weight = q.Weight
		if i := slices.IndexFunc(q.Quotas, func(x *logpb.Quota) bool { return x.Device == key.device }); i >= 0 {
			x.Quota = q.Quotas[i]
		}
	}
	s.shares[key], s.last = x, x
	return x
}

// isOwed reports whether the queue has less than its guarantee.
func (x *share) isOwed() bool { return x.planned < int(x.Guarantee) }

// countOwed returns how many workers another queue owes to this one: until this queue has its
// guarantee, or its part by weight. The other queue keeps its guarantee. more workers will come to
// this queue, and less will remain in the other one.
func (x *share) countOwed(more int, from *share, less int) int {
	have, rest := x.planned+more, from.planned-less
	byWeight := (rest*int(x.weight) - have*int(from.weight)) / int(x.weight+from.weight)
	return max(0, min(rest-int(from.Guarantee), max(int(x.Guarantee)-have, byWeight)))
}

// orderJobs returns the unfinished jobs in the order in which they get workers. Each in turn gets
// the first job of the queue that has less than its guarantee, or else the least for its weight.
// The jobs of a queue are in the order of priority, then of age.
func (s *scheduler) orderJobs() (jobs []*logpb.Job) {
	for j := range s.v.State.Jobs() {
		if !state.Ended(j) && j.State != logpb.JobState_JOB_STATE_PAUSED {
			jobs = append(jobs, j)
		}
		if state.Live(j) {
			s.shareOf(j).used += len(state.Current(j).Members)
		}
	}
	slices.SortStableFunc(jobs, func(a, b *logpb.Job) int { return cmp.Compare(b.Demand.Priority, a.Demand.Priority) })
	var queues []*share
	waiting := map[*share][]*logpb.Job{}
	for _, j := range jobs {
		x := s.shareOf(j)
		if x.planned = x.used; waiting[x] == nil {
			queues = append(queues, x)
		}
		waiting[x] = append(waiting[x], j)
	}
	if len(queues) < 2 {
		return jobs
	}
	for i := range jobs {
		next := slices.MinFunc(queues, func(a, b *share) int { return compareQueues(a, b, waiting[a][0], waiting[b][0]) })
		jobs[i] = waiting[next][0]
		if jobs[i].State == logpb.JobState_JOB_STATE_QUEUED {
			next.planned += int(jobs[i].Demand.MinWorkers)
		}
		if waiting[next] = waiting[next][1:]; len(waiting[next]) == 0 {
			queues = slices.DeleteFunc(queues, func(x *share) bool { return x == next })
		}
	}
	for _, x := range s.shares {
		x.planned = x.used
	}
	return jobs
}

// compareQueues returns which queue gets workers first. a1 and b1 are the first jobs of the queues.
func compareQueues(a, b *share, a1, b1 *logpb.Job) int {
	owed := func(x *share) int { return map[bool]int{true: 0, false: 1}[x.isOwed()] }
	return cmp.Or(cmp.Compare(owed(a), owed(b)), cmp.Compare(a.planned*int(b.weight), b.planned*int(a.weight)),
		cmp.Compare(b1.Demand.Priority, a1.Demand.Priority), cmp.Compare(a1.SubmittedIndex, b1.SubmittedIndex))
}

// isBefore reports whether job a gets workers before job b.
func (s *scheduler) isBefore(a, b *logpb.Job) bool {
	if x, y := s.shareOf(a), s.shareOf(b); x != y {
		return compareQueues(x, y, a, b) < 0
	}
	return a.Demand.Priority > b.Demand.Priority ||
		a.Demand.Priority == b.Demand.Priority && a.SubmittedIndex < b.SubmittedIndex
}

// mostMembers returns how many members a gang of the job may have.
func (s *scheduler) mostMembers(j *logpb.Job) int {
	most, x := maxMembers(j.Demand), s.shareOf(j)
	if x.Limit == 0 {
		return most
	}
	return max(0, min(most, int(x.Limit)-x.used+countMembers(j)))
}

func countMembers(j *logpb.Job) int {
	if !state.Live(j) {
		return 0
	}
	return len(state.Current(j).Members)
}
