package schedule

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// regroupGang creates the next generation of a gang that has ended, from members that have left and
// from idle workers. The generation resumes at the highest step that one of them holds.
func (s *scheduler) regroupGang(j *logpb.Job, g gang) {
	d := j.Demand
	restarts := int32(0)
	failed := (g.fault || g.gone > 0) && !s.madeStep(j, g)
	if failed {
		restarts = s.countRestarts(j, g)
	}
	if failed && d.MaxRestarts > 0 && restarts >= d.MaxRestarts {
		s.failJob(j, s.describeFailures(j, g, restarts))
		return
	}
	var survivors []string
	given := s.loans.from[j.Id]
	for _, m := range g.members {
		if m.left && !m.draining && (given == nil || given.whole || !slices.Contains(given.members, m.WorkerId)) {
			survivors = append(survivors, m.WorkerId)
		}
	}
	if given != nil && given.whole {
		s.yieldGang(waitingGang{job: j, survivors: survivors, gang: g}, given.to[0], "preempted")
		return
	}
	survivors = s.dropExcluded(j, survivors)
	joiners := s.chooseJoiners(j, g, survivors)
	if s.storeDrainingState(j, g, slices.Concat(survivors, joiners)) {
		return
	}
	if len(survivors)+len(joiners) < int(d.MinWorkers) {
		s.waitForMembers(j, g, survivors, joiners)
		return
	}
	next := s.newGeneration(j, survivors, joiners, j.NumericsClass)
	next.Restarts = restarts
	if given != nil && len(given.to) > 0 || next.ResizedMs > 0 && len(joiners) > 0 && !g.fault && g.gone == 0 {
		next.ResizedMs = s.now.UnixMilli()
	}
	found, current := s.resumeFromHolders(j, next)
	if !current {
		if whom := s.holdersMayReturn(j, g); len(whom) > 0 {
			s.noteReason(j, "waiting up to %v for %s to come back with the state", s.holderTimeout(j), joinNames(whom))
			return
		}
	}
	if !found {
		s.resumeFromStore(j, next)
	}
	if pause, over := s.failurePause(j, next.ResumeStep, g.longestPause()); !over {
		s.noteReason(j, "generations fail without making a step; pausing for %v%s", pause, s.loopbackWarning(next))
		return
	}
	next.Reason = s.describeRegroup(j, g, next)
	s.out.Blamed[j.Id] = slices.DeleteFunc(g.findCulprits(failed), func(c Culprit) bool {
		return s.unableReason(j, c.Worker) != ""
	})
	s.createGeneration(j, next, slices.Concat(survivors, joiners))
}

// waitForMembers keeps the survivors of a gang, and the joiners if others can complete the gang,
// until the gang has enough members again. A job that is to pause needs no members.
func (s *scheduler) waitForMembers(j *logpb.Job, g gang, survivors, joiners []string) {
	if j.Wish == logpb.JobAction_JOB_ACTION_PAUSE {
		s.finishJob(j, logpb.JobState_JOB_STATE_PAUSED, pausedText(j))
		return
	}
	if s.countUsable(j) >= int(j.Demand.MinWorkers) {
		for _, id := range joiners {
			s.takeWorker(id)
		}
	}
	if ended := s.waitForWorkers(j, len(survivors)+len(joiners)); ended {
		return
	}
	switch stranded := s.findStranded(j, g, slices.Concat(survivors, joiners)); {
	case len(survivors) > 0:
		s.waiting = append(s.waiting, waitingGang{j, survivors, stranded, g})
	case len(stranded) > 0:
		reason := fmt.Sprintf("no member can go on with the job, so it is queued again, and other jobs can use %s",
			joinNames(stranded))
		if _, _, why := s.findUnable(j); why != "" {
			reason += "; " + why
		}
		s.finishJob(j, logpb.JobState_JOB_STATE_QUEUED, reason)
	}
	if late := s.unpreparedMembers(j, g); len(late) > 0 && s.out.Notes[j.Id] != "" {
		s.out.Notes[j.Id] += fmt.Sprintf("; %d of %d workers still prepare: %s", len(late), len(g.members), joinNames(late))
	}
}

// findStranded returns the members of a waiting gang that are ready to train and of no use to the
// job: a worker may come back with another numerics class or device, or say that it cannot train
// the job. Workers that stay out for a while after faults do not count, so that the job keeps the
// count of its failures, and fails if it kills workers. useful are the other members and the
// joiners.
func (s *scheduler) findStranded(j *logpb.Job, g gang, useful []string) (ids []string) {
	for _, m := range g.members {
		w := s.v.State.Worker(m.WorkerId)
		returns := s.isExcluded(j.Id, m.WorkerId) && s.unableReason(j, m.WorkerId) == ""
		if w != nil && !returns && s.isFree(w, s.v.Workers[w.Id]) && !slices.Contains(useful, w.Id) {
			ids = append(ids, w.Id)
		}
	}
	return ids
}

// unpreparedMembers returns the members that are connected and have not left, although their gang
// ended before its first step. These members still open the data and leave when they are ready.
func (s *scheduler) unpreparedMembers(j *logpb.Job, g gang) (ids []string) {
	if s.madeStep(j, g) {
		return nil
	}
	for _, m := range g.members {
		if h := m.holding; h.Job == j.Id && h.Generation == g.Number && !m.left && !m.gone {
			ids = append(ids, m.WorkerId)
		}
	}
	return ids
}

// chooseJoiners returns idle workers for the places that survivors leave free. Workers that hold a
// state of the job come first. Workers that still have to prepare join only if the gang would
// otherwise have fewer than min members. No worker joins a gang that gives up members.
func (s *scheduler) chooseJoiners(j *logpb.Job, g gang, survivors []string) []string {
	if s.loans.from[j.Id] != nil {
		return nil
	}
	known, early := slices.Clone(s.knowing[j.Id]), !s.madeStep(j, g)
	suspects := map[string]int{} // the job may have killed them, so other workers come first
	for _, m := range g.members {
		if m.dead && s.v.State.Worker(m.WorkerId) != nil {
			known = append(known, m.WorkerId) // it may be back as a new process
			if early {
				suspects[m.WorkerId] = 1
			}
		}
	}
	room := max(0, s.mostMembers(j)-len(survivors))
	joiners := s.readyWorkers(j, known)
	if len(survivors)+len(joiners) < int(j.Demand.MinWorkers) {
		joiners = slices.DeleteFunc(known, func(id string) bool { return !s.canJoin(j, s.v.State.Worker(id)) })
		joiners = append(joiners, s.pickFree(j, room, s.poolsFor(j)...)...)
		slices.Sort(joiners)
		joiners = slices.Compact(joiners)
	}
	slices.SortStableFunc(joiners, func(a, b string) int {
		return cmp.Or(cmp.Compare(s.heldStep(j, b), s.heldStep(j, a)), cmp.Compare(suspects[a], suspects[b]))
	})
	joiners = joiners[:min(len(joiners), room)]
	slices.Sort(joiners)
	return joiners
}

func (s *scheduler) heldStep(j *logpb.Job, id string) int64 {
	if h := s.v.Workers[id].Holding; holdsUsableState(j, id, h) {
		return h.Step
	}
	return -1
}

// unableReason returns why a worker says that it cannot train the job, or an empty string.
func (s *scheduler) unableReason(j *logpb.Job, id string) string {
	if x := s.v.Excluded[j.Id][id]; s.now.Before(x.Until) {
		return x.Unable
	}
	return ""
}

// dropExcluded removes workers that cannot train the job. It also removes other excluded workers,
// unless the gang would become too small or would lose its newest state.
func (s *scheduler) dropExcluded(j *logpb.Job, survivors []string) []string {
	survivors = slices.DeleteFunc(survivors, func(id string) bool { return s.unableReason(j, id) != "" })
	kept := slices.DeleteFunc(slices.Clone(survivors), func(id string) bool { return s.isExcluded(j.Id, id) })
	if len(kept) < int(j.Demand.MinWorkers) {
		return survivors
	}
	newest := func(ids []string) (step int64) {
		step = -1
		for _, id := range ids {
			step = max(step, s.heldStep(j, id))
		}
		return step
	}
	if newest(kept) < newest(survivors) {
		return survivors
	}
	return kept
}

// holdersMayReturn returns unreachable members that may still hold a state and whose holder timeout
// has not passed.
func (s *scheduler) holdersMayReturn(j *logpb.Job, g gang) (whom []string) {
	for _, m := range g.members {
		var since time.Time
		switch {
		case m.gone && !m.dead:
			since = m.goneSince
		case !m.gone && !m.left:
			since = g.firstLeft // the member is connected and has not reported yet
		default:
			continue
		}
		if s.now.Before(since.Add(s.holderTimeout(j))) {
			whom = append(whom, m.WorkerId)
		}
	}
	return whom
}

// Longest pauses between generations that fail. Members that are all present probably cannot reach
// one another. They try more often, because the network may be back at any time.
const (
	longestPause     = time.Minute
	longestLinkPause = 5 * time.Second
)

func (g *gang) longestPause() time.Duration {
	if g.gone == 0 {
		return longestLinkPause
	}
	return longestPause
}

// countRestarts returns how many gangs in a row have failed. A gang whose members are all present
// counts once in longestPause, so a job survives an outage of the network as long as one that kills
// its workers.
func (s *scheduler) countRestarts(j *logpb.Job, g gang) int32 {
	since := g.CreatedMs
	for _, old := range slices.Backward(j.Generations) {
		if old.Restarts != g.Restarts {
			break
		}
		since = old.CreatedMs
	}
	if g.gone == 0 && g.Restarts >= 10 && s.now.Before(time.UnixMilli(since).Add(longestPause)) {
		return g.Restarts
	}
	return g.Restarts + 1
}

// failurePause returns how long to wait before the next generation, and whether that time is over.
// Generations that fail at the same step are delayed from the fourth on.
func (s *scheduler) failurePause(j *logpb.Job, step int64, longest time.Duration) (pause time.Duration, over bool) {
	same := 0
	for _, g := range slices.Backward(j.Generations) {
		if g.ResumeStep != step {
			break
		}
		same++
	}
	if same < 3 {
		return 0, true
	}
	pause = min(100*time.Millisecond<<min(same-3, 10), longest)
	created := time.UnixMilli(state.Current(j).CreatedMs)
	if created.After(s.now) {
		created = s.v.Since // an earlier leader, whose clock is ahead, created the generation
	}
	return pause, !s.now.Before(created.Add(pause))
}

// describeRegroup says which members were lost, who joined, and where the generation resumes.
func (s *scheduler) describeRegroup(j *logpb.Job, g gang, next *logpb.Generation) string {
	var parts, joined, all []string
	given := s.loans.from[j.Id]
	if given != nil {
		parts = append(parts, given.describe())
	}
	inNext, stayed, late := map[string]bool{}, map[string]bool{}, s.unpreparedMembers(j, g)
	for _, m := range next.Members {
		inNext[m.WorkerId] = true
	}
	for _, m := range g.members {
		if inNext[m.WorkerId] && !m.dead {
			stayed[m.WorkerId] = true
			continue
		}
		switch {
		case given != nil && slices.Contains(given.members, m.WorkerId):
		case slices.Contains(late, m.WorkerId):
			parts = append(parts, fmt.Sprintf("worker %s is not ready: %s", m.WorkerId, g.describeLoss(m, s.policy)))
		case m.draining && m.holding.Culprit != m.WorkerId && s.v.Workers[m.WorkerId].Draining:
			parts = append(parts, "worker "+m.WorkerId+" drained")
		case m.draining && m.holding.Culprit != m.WorkerId:
			parts = append(parts, "worker "+m.WorkerId+" lacks the labels of how.where")
		case s.unableReason(j, m.WorkerId) != "":
			parts = append(parts, fmt.Sprintf("worker %s cannot train it: %s", m.WorkerId, s.unableReason(j, m.WorkerId)))
		case s.isExcluded(j.Id, m.WorkerId):
			parts = append(parts, "worker "+m.WorkerId+" stays out for a while after repeated faults")
		default:
			parts = append(parts, fmt.Sprintf("worker %s lost: %s", m.WorkerId, g.describeLoss(m, s.policy)))
		}
	}
	if len(parts) == 0 && g.fault {
		parts = append(parts, g.describeFault())
	}
	for _, m := range next.Members {
		all = append(all, m.WorkerId)
		if !stayed[m.WorkerId] {
			joined = append(joined, m.WorkerId)
		}
	}
	if len(joined) > 0 {
		parts = append(parts, "joined: "+joinNames(joined))
	}
	verb := "resumed"
	if len(next.Holders) == 0 {
		verb = "no worker holds the state; resumed"
	}
	return strings.Join(append(parts, fmt.Sprintf("%s at %s on %s", verb, describeStart(j, next), joinNames(all))), "; ")
}

// describeFailures says why a job fails whose last gangs have made no step.
func (s *scheduler) describeFailures(j *logpb.Job, g gang, restarts int32) string {
	killed := map[string]bool{}
	for _, old := range j.Generations[max(0, len(j.Generations)-int(restarts)):] {
		for _, m := range old.Members {
			if w := s.v.State.Worker(m.WorkerId); w != nil && w.Incarnation != m.Incarnation {
				killed[m.WorkerId] = true
			}
		}
	}
	for _, m := range g.members {
		if m.gone && !m.draining {
			killed[m.WorkerId] = true // it may not have come back yet
		}
	}
	text := fmt.Sprintf("%d gangs in a row have ended without a step", restarts)
	if len(killed) > 0 {
		text += fmt.Sprintf(" and killed %d workers: %s", len(killed), joinNames(slices.Sorted(maps.Keys(killed))))
	}
	for _, m := range g.members {
		if m.gone || m.left && !m.holding.Requested {
			return fmt.Sprintf("%s; the last time, worker %s: %s", text, m.WorkerId, g.describeLoss(m, s.policy))
		}
	}
	return text
}

// describeLoss says why a member was lost: what other members report, or else what the leader saw.
func (g *gang) describeLoss(lost member, policy Policy) string {
	switch b := g.blames[lost.WorkerId]; {
	case b != nil && b.how != "":
		return b.how
	case lost.why != "":
		return lost.why
	case lost.left:
		return "it has left: " + lost.holding.How
	}
	return fmt.Sprintf("no report within %v", policy.ReportWait)
}

// describeFault returns the first report of a fault in a gang that lost no member.
func (g *gang) describeFault() string {
	for _, m := range g.members {
		if m.left && !m.holding.Requested {
			if c := m.holding.Culprit; c == "" || c == m.WorkerId {
				return fmt.Sprintf("worker %s reports: %s", m.WorkerId, m.holding.How)
			}
			return fmt.Sprintf("worker %s reports worker %s: %s", m.WorkerId, m.holding.Culprit, m.holding.How)
		}
	}
	return "the gang ended"
}

func pausedText(j *logpb.Job) string {
	why := ""
	if j.WishReason != "" {
		why = ": " + j.WishReason
	}
	if c := state.NewestCheckpoint(j); c != nil {
		return fmt.Sprintf("paused%s; the newest checkpoint is of step %d", why, c.Step)
	}
	return fmt.Sprintf("paused%s; there is no checkpoint, it will begin again", why)
}
