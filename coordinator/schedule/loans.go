package schedule

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// A job gets workers from running gangs of lower priority, and from gangs of other queues that have
// more than their part. A gang gives them up after its present step, as if they drained, and keeps
// min members. If a waiting job needs more, a gang whose job allows that
// (how.preempt: pause) gives up all members: it stores its state and is queued again.
//
// planLoans reads only the state of the cluster, so the next leader comes to the same loans.

// loan says what a gang gives up.
type loan struct {
	members []string
	to      []string // the jobs that get the members
	why     []string // by job in to: "job x of higher priority"
	whole   bool     // the gang stores its state and is queued again
}

// loans is what one decision takes from running gangs.
type loans struct {
	lenders []*lender           // the lowest priority first, then the newest
	from    map[string]*loan    // by job that gives up members
	helped  map[string][]string // by job that gets members: the jobs that give them up
	claimed map[*pool]int       // free workers that earlier jobs will take
	// pools for which a job waits: running gangs do not grow into them. If the value is true, the
	// job does not get enough workers, and later jobs get none.
	awaited map[*pool]bool
	resting *logpb.Job // the first gang that could give up members, but has done so a moment ago
}

// planLoans decides which gangs give up members. Waiting jobs come first, then gangs with fewer
// than max members, both in the order of jobs.
func (s *scheduler) planLoans(jobs []*logpb.Job) {
	s.loans = loans{
		from: map[string]*loan{}, helped: map[string][]string{}, claimed: map[*pool]int{}, awaited: map[*pool]bool{},
	}
	s.cutGangs(jobs)
	if s.settling {
		return
	}
	if s.findLenders(jobs); len(s.loans.lenders) == 0 {
		return
	}
	for _, j := range jobs {
		if least, most := s.countMissing(j); least > 0 {
			s.borrowForWaiting(j, least, most)
		}
	}
	for _, j := range jobs {
		if room := s.countRoom(j); room > 0 {
			s.borrowForGrowth(j, room)
		}
	}
}

// cutGangs lets gangs give up the members beyond a how.workers.max that a person has lowered.
func (s *scheduler) cutGangs(jobs []*logpb.Job) {
	for _, j := range jobs {
		most := maxMembers(j.Demand)
		if members := state.Current(j).GetMembers(); j.State == logpb.JobState_JOB_STATE_RUNNING && len(members) > most {
			cut := &loan{}
			for _, m := range members[most:] {
				cut.members = append(cut.members, m.WorkerId)
			}
			s.loans.from[j.Id] = cut
		}
	}
}

// countMissing returns how many workers a waiting job needs before it can begin or go on, and how
// many it can use. least is 0 if the job does not wait.
func (s *scheduler) countMissing(j *logpb.Job) (least, most int) {
	have := 0
	switch {
	case j.State == logpb.JobState_JOB_STATE_QUEUED:
	case j.State == logpb.JobState_JOB_STATE_RUNNING && j.Wish == logpb.JobAction_JOB_ACTION_UNSPECIFIED &&
		!state.Current(j).StoreOnly:
		members, _ := s.listStaying(j)
		for _, id := range members {
			if s.unableReason(j, id) == "" {
				have++
			}
		}
	default:
		return 0, 0
	}
	if most = s.mostMembers(j); most < int(j.Demand.MinWorkers) {
		return 0, 0
	}
	return max(0, int(j.Demand.MinWorkers)-have), most - have
}

// countRoom returns how many workers a steady gang can still use.
func (s *scheduler) countRoom(j *logpb.Job) int {
	if j.State != logpb.JobState_JOB_STATE_RUNNING || j.Wish != logpb.JobAction_JOB_ACTION_UNSPECIFIED ||
		s.now.Before(s.restsUntil(j)) {
		return 0
	}
	g := state.Current(j)
	if done := s.v.Steps[j.Id]; g.StoreOnly || done.Generation != g.Number || done.Step <= g.ResumeStep {
		return 0
	}
	return s.mostMembers(j) - len(g.Members)
}

// borrowForWaiting finds at least least workers for a waiting job, or none. If there are enough
// free ones, the job begins with them.
func (s *scheduler) borrowForWaiting(j *logpb.Job, least, most int) {
	choices := s.groupPools(j)
	for _, pools := range choices {
		if s.countUnclaimed(j, pools) >= least {
			s.claimFree(j, pools, most)
			return
		}
	}
	for _, pools := range choices {
		free := s.countUnclaimed(j, pools)
		picked := s.pickSpare(j, pools, free, most)
		if free+len(picked) < least {
			picked = s.pickGangs(j, pools, free, least)
		}
		if free+len(picked) < least {
			continue
		}
		s.claimFree(j, pools, most)
		s.lendMembers(j, picked)
		for _, p := range pools {
			s.loans.awaited[p] = false
		}
		return
	}
	if s.countUsable(j) < int(j.Demand.MinWorkers) {
		return
	}
	for _, pools := range choices {
		for _, p := range pools {
			s.loans.awaited[p] = true
		}
	}
}

// borrowForGrowth finds workers for a gang with fewer than max members, if no job waits for them.
func (s *scheduler) borrowForGrowth(j *logpb.Job, room int) {
	for _, pools := range s.groupPools(j) {
		if slices.ContainsFunc(pools, s.isAwaited) {
			continue
		}
		picked := s.pickSpare(j, pools, s.countUnclaimed(j, pools), room)
		s.claimFree(j, pools, room)
		s.lendMembers(j, picked)
	}
}

// isAwaited reports whether a job waits for workers of the pool.
func (s *scheduler) isAwaited(p *pool) bool {
	_, here := s.loans.awaited[p]
	_, anywhere := s.loans.awaited[p.whole]
	return here || anywhere
}

// groupPools returns the groups of pools from which a gang of the job can have its members. Pools
// for which an earlier job waits in vain are not among them.
func (s *scheduler) groupPools(j *logpb.Job) (groups [][]*pool) {
	for _, p := range s.zoneOf(j).pools {
		if !s.fits(j, p.kind) || s.loans.awaited[p] || s.loans.awaited[p.whole] {
			continue
		}
		if j.Demand.Mixed && len(groups) > 0 {
			groups[0] = append(groups[0], p)
		} else {
			groups = append(groups, []*pool{p})
		}
	}
	return groups
}

// countUnclaimed returns how many free workers the job could get after the jobs before it.
func (s *scheduler) countUnclaimed(j *logpb.Job, pools []*pool) int {
	n := s.countFree(j, pools...)
	for _, p := range pools {
		n -= s.loans.claimed[p]
	}
	return max(0, n)
}

func (s *scheduler) claimFree(j *logpb.Job, pools []*pool, most int) {
	for _, p := range pools {
		n := min(most, s.countUnclaimed(j, []*pool{p}))
		s.loans.claimed[p] += n
		s.shareOf(j).planned += n
		most -= n
	}
}

// lendMembers records that the job gets these members of other gangs.
func (s *scheduler) lendMembers(j *logpb.Job, picked []pick) {
	for _, m := range picked {
		m.members = slices.DeleteFunc(m.members, func(id string) bool { return id == m.worker })
		m.spare--
		s.shareOf(m.job).planned--
		s.shareOf(j).planned++
		if !slices.Contains(s.loans.helped[j.Id], m.job.Id) {
			s.loans.helped[j.Id] = append(s.loans.helped[j.Id], m.job.Id)
		}
		if m.leaving {
			continue
		}
		given := s.loans.from[m.job.Id]
		if given == nil {
			given = &loan{}
			s.loans.from[m.job.Id] = given
		}
		given.members = append(given.members, m.worker)
		if !slices.Contains(given.to, j.Id) {
			given.to, given.why = append(given.to, j.Id), append(given.why, describeTaker(j, m.job))
		}
	}
	for _, m := range picked {
		if m.spare < 0 { // too few members stay, so the gang ends
			s.loans.from[m.job.Id].whole = true
			m.leaving, m.spare = true, len(m.members)
		}
	}
}

// askForLoan asks a steady gang to regroup if it gives up members. regroupGang forms the next one.
func (s *scheduler) askForLoan(j *logpb.Job) bool {
	given := s.loans.from[j.Id]
	if given == nil {
		return false
	}
	s.out.Asks[j.Id] = Ask{state.Current(j).Number, Regroup, given.describe()}
	return true
}

// describe says which job gets which workers.
func (l *loan) describe() string {
	slices.Sort(l.members)
	if len(l.to) == 0 {
		return "how.workers.max was lowered; leaving: " + joinNames(l.members)
	}
	verb := "go"
	if len(l.members) == 1 {
		verb = "goes"
	}
	return fmt.Sprintf("%s %s to %s", joinNames(l.members), verb, strings.Join(l.why, ", "))
}

// describeTaker names a job and says why it gets workers of the other one.
func describeTaker(j, from *logpb.Job) string {
	switch j.Demand.Queue {
	case from.Demand.Queue:
		return fmt.Sprintf("job %s of higher priority", j.Id)
	case "":
		return fmt.Sprintf("job %s of the default queue", j.Id)
	}
	return fmt.Sprintf("job %s of queue %s", j.Id, j.Demand.Queue)
}

func joinJobs(ids []string) string {
	if len(ids) == 1 {
		return "job " + ids[0]
	}
	return "jobs " + strings.Join(ids, ", ")
}

// describeLenders says which gangs will give up workers for a waiting job, or when they can.
func (s *scheduler) describeLenders(j *logpb.Job) string {
	if from := s.loans.helped[j.Id]; len(from) > 0 {
		return fmt.Sprintf("; workers come from %s after its present step", joinJobs(from))
	}
	if r := s.loans.resting; r != nil {
		if n, _ := s.countLendable(j, &lender{job: r, members: []string{""}}, 0, nil); n == 0 {
			return ""
		}
		return fmt.Sprintf("; job %s can give up workers again at %s UTC", r.Id, s.restsUntil(r).UTC().Format(time.TimeOnly))
	}
	return ""
}
