package schedule

import (
	"cmp"
	"slices"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// source is a gang that other jobs may take members from.
type source struct {
	*claim
	whole bool // all members, so that the gang ends; otherwise those beyond min
}

// listSources lists the gangs in the order in which they give up members: those that have too few
// to train, then what training gangs can do without, then the whole gangs of jobs that may be
// paused, and then, while a queue lacks its guarantee, all others. Each time the queue with the
// most for its weight comes first, and in it the last job.
func (a *allocator) listSources() {
	var stalled, spare, pausable, others []source
	owed := slices.ContainsFunc(a.shares, func(x *share) bool { return x.level() < x.guarantee })
	for _, c := range slices.Backward(a.claims) {
		switch {
		case a.isStalled(c):
			stalled = append(stalled, source{c, true})
		case len(a.shares) == 1 && c.Demand.Priority == a.claims[0].Demand.Priority:
			// No job outranks it.
		case (c.isIntact() || c.hasEnded()) && c.isTraining(), c.hasEnded() && c.keepsFailing():
			if c.size > c.minSize() {
				spare = append(spare, source{c, false})
			}
			if c.Demand.Pausable {
				pausable = append(pausable, source{c, true})
			} else if owed {
				others = append(others, source{c, true})
			}
		}
	}
	for _, list := range [][]source{stalled, spare, pausable, others} {
		slices.SortStableFunc(list, func(x, y source) int {
			return cmp.Compare(y.share.level()*x.share.weight, x.share.level()*y.share.weight)
		})
		a.sources = append(a.sources, list...)
	}
}

// keepsFailing reports whether the gangs of a running job end without a step again and again, as
// they do while its data is away. Such a job gives up workers like one that trains.
func (c *claim) keepsFailing() bool {
	const often = 3
	return c.State == logpb.JobState_JOB_STATE_RUNNING && !c.hasWish() && !c.gang.StoreOnly && c.gang.Restarts >= often
}

// isStalled reports whether a gang has had too few members for so long that it does not keep them
// any more. Otherwise two gangs could wait for each other's workers for ever. A gang without
// survivors keeps its seats if it can begin again with the new processes, or holders may return.
func (k *cluster) isStalled(c *claim) bool {
	if !c.hasEnded() || c.hasWish() || len(c.gang.survivors) >= c.minSize() {
		return false
	}
	g := c.gang
	restarts := len(g.idle)-len(g.stranded) >= c.minSize() && c.share.used+c.minSize() <= c.share.limit
	if len(g.survivors) == 0 && (restarts || len(k.holdersMayReturn(c)) > 0) {
		return false
	}
	return k.now.Sub(g.firstLeft) >= k.policy.YieldDelay
}

// outranks reports whether a job that wants need more workers may have n members of a gang. In its
// own queue it needs a higher priority. Another queue keeps its guarantee, and gives only what this
// queue is guaranteed, or what leaves it at least as much for its weight. So the other job can
// never take the workers back.
func outranks(c, from *claim, n, need int) bool {
	if c.Demand.Queue == from.Demand.Queue {
		return c.Demand.Priority > from.Demand.Priority
	}
	has, keeps := c.share.level()+need, from.share.level()-n
	return keeps >= from.share.guarantee && (has <= c.share.guarantee || keeps*c.share.weight >= has*from.share.weight)
}

// reclaims reports whether a job wants need more workers within its queue's guarantee, and n
// members of a gang are above the guarantee of theirs.
func reclaims(c, from *claim, n, need int) bool {
	return c.Demand.Queue != from.Demand.Queue && c.share.level()+need <= c.share.guarantee && outranks(c, from, n, need)
}

// isDoubted reports whether a worker has refused the job a short time ago. The job may be to blame,
// so no gang gives up members for it.
func (k *cluster) isDoubted(c *claim) bool {
	for _, x := range c.excluded {
		if k.now.Before(x.Doubt) {
			return true
		}
	}
	return false
}

// takeMembers gives a job need workers of a group, some of them members of other gangs, or changes
// nothing and returns false. It disturbs no gang that it could do without.
func (a *allocator) takeMembers(c *claim, group []*pool, need int) bool {
	atLimit := a.countRoom(c) < need
	if len(a.sources)+len(a.released) == 0 || a.settling || atLimit && c.share.first != nil ||
		!a.choosePools(c, group) || a.isDoubted(c) {
		return false
	}
	goal, free := c.size+need, a.countFree(c, group, usable)
	used, enough := a.attempt(c, goal, free, a.sources)
	if enough && len(used) > 1 { // the last gang may make the others needless
		a.rollBack()
		slices.Reverse(used)
		if _, enough = a.attempt(c, goal, free, used); !enough {
			a.rollBack()
			_, enough = a.attempt(c, goal, free, a.sources)
		}
	}
	if !enough {
		a.rollBack()
		return false
	}
	if c.group = group; len(used) == 0 || slices.ContainsFunc(used, func(s source) bool { return !a.isStalled(s.claim) }) {
		c.plan.Since, c.plan.Takes = cmp.Or(c.plan.Since, a.now), true
	}
	a.takeFree(c, goal-c.size)
	// Later jobs need not look at what is used up.
	for len(a.sources) > 0 && (a.sources[0].ends || !a.sources[0].whole && a.sources[0].size <= a.sources[0].minSize()) {
		a.sources = a.sources[1:]
	}
	a.released = slices.DeleteFunc(a.released, func(m offer) bool { return a.to[m.id] != nil })
	return true
}

// choosePools marks the pools of a group that a job can use, and that no earlier job keeps. It
// reports whether there are any.
func (a *allocator) choosePools(c *claim, group []*pool) (found bool) {
	a.choice++
	for _, p := range group {
		if p.first == nil && p.present > 0 && a.accessOf(c, p) == usable {
			p.chosen, found = a.choice, true
		}
	}
	return found
}

// attempt takes members of the chosen pools until a job has goal workers together with the free
// ones. If its queue is at its limit, gangs of that queue give up members first, also such that the
// job cannot use.
func (a *allocator) attempt(c *claim, goal, free int, sources []source) (used []source, enough bool) {
	a.undo = a.undo[:0]
	lacksRoom := func() bool { return a.countRoom(c) < goal-c.size }
	lacksWorkers := func() bool { return c.size+free < goal }
	for _, s := range sources {
		if !lacksRoom() {
			break
		}
		if s.share == c.share && a.takeFromGang(c, s, goal, lacksRoom, true) {
			used = append(used, s)
		}
	}
	for i := 0; i < len(a.released) && lacksWorkers(); i++ {
		a.takeReleased(c, a.released[i], goal)
	}
	for _, s := range sources {
		if !lacksWorkers() {
			break
		}
		if a.takeFromGang(c, s, goal, lacksWorkers, false) {
			used = append(used, s)
		}
	}
	return used, !lacksRoom() && !lacksWorkers()
}

// takeFromGang lets a gang give up members for a job while that lacks something, the last ranks
// first. forRoom means that each member helps, and not only those of the chosen pools.
func (a *allocator) takeFromGang(c *claim, s source, goal int, lacks func() bool, forRoom bool) (gave bool) {
	from, stalled := s.claim, s.whole && a.isStalled(s.claim)
	if from == c || from.ends || len(from.joiners) > 0 {
		return false
	}
	mayGive := func() bool {
		if s.whole { // only a guarantee ends a gang so that another one grows
			yields := stalled || from.Demand.Pausable && outranks(c, from, from.size, goal-c.size)
			return yields && c.size < c.minSize() || reclaims(c, from, from.size, goal-c.size)
		}
		return from.size > from.minSize() && outranks(c, from, 1, goal-c.size)
	}
	stays := func(m offer) bool { _, moved := a.to[m.id]; return !moved }
	helps := func(m offer) bool { return m.chosen == a.choice && stays(m) }
	if !mayGive() {
		return false
	}
	members := a.listMembers(from)
	if stalled {
		members = slices.Concat(members, from.gang.idle)
	}
	if !(forRoom && from.size > 0) && !slices.ContainsFunc(members, helps) {
		return false
	}
	if !stalled && a.now.Before(a.restsUntil(from)) {
		c.waitFor().resting = cmp.Or(c.waitFor().resting, from)
		return false
	}
	for _, gives := range []func(offer) bool{helps, stays} {
		for _, m := range slices.Backward(members) {
			if gives(m) && (s.whole || lacks() && mayGive()) {
				a.releaseMember(from, m, c)
				a.takeReleased(c, m, goal)
			}
		}
		if !s.whole && !forRoom {
			break
		}
	}
	return true
}

// releaseMember takes a worker from its gang for a job, which may be nil. A gang ends if too few
// members stay.
func (a *allocator) releaseMember(from *claim, m offer, to *claim) {
	before, size := from.grant, from.share.size
	a.undo = append(a.undo, func() {
		delete(a.to, m.id)
		from.grant, from.share.size, a.released = before, size, a.released[:len(a.released)-1]
	})
	a.to[m.id], a.released, from.gives = nil, append(a.released, m), append(from.gives, gift{m.id, to})
	if !slices.Contains(from.listIdle(), m) {
		from.size--
		from.share.size--
	}
	from.ends = from.size < from.minSize()
}

// takeReleased gives a job with fewer than goal workers a member that leaves its gang, if it is of
// a chosen pool.
func (a *allocator) takeReleased(c *claim, m offer, goal int) {
	if m.chosen != a.choice || a.to[m.id] != nil || c.size >= goal {
		return
	}
	a.giveWorker(c, m.id)
	a.undo = append(a.undo, func() {
		a.to[m.id], c.joiners = nil, c.joiners[:len(c.joiners)-1]
		c.size--
		c.share.size--
	})
}

func (a *allocator) rollBack() {
	for _, undo := range slices.Backward(a.undo) {
		undo()
	}
	a.undo = a.undo[:0]
}
