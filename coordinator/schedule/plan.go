package schedule

import (
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/state"
)

// resumePlan repeats the moves that an earlier decision has begun for a job, as long as they still
// let it train. Gangs answer one after the other. Without the plan, the workers of the first might
// go to another job, or let this one begin, and the other gangs would have been disturbed for
// nothing.
func (a *allocator) resumePlan(c *claim) {
	plan, found := a.v.Plans[c.Id]
	if !found || a.now.Sub(plan.Since) >= a.policy.RestTime || c.hasWish() || a.isLeaving(c) || len(c.gives) > 0 || c.hasFailedJoin() {
		return
	}
	a.undo = a.undo[:0]
	possible := a.releaseLeavers(c, plan.Leavers)
	joiners, group := a.findJoiners(c, plan.Joiners)
	if n := len(joiners); !possible || n == 0 || c.size+n < c.minSize() || c.size+n > c.maxSize() || a.countRoom(c) < n {
		a.rollBack()
		return
	}
	for _, o := range joiners {
		if a.v.State.GangOf(o.id) == nil {
			o.left--
		}
		a.giveWorker(c, o.id)
	}
	c.group, c.plan = group, Plan{Since: plan.Since, Takes: plan.Takes}
}

// releaseLeavers releases the leavers that are still in their generations. It reports whether their
// gangs can do without them.
func (a *allocator) releaseLeavers(c *claim, leavers []Leaver) bool {
	var givers []*claim
	for _, l := range leavers {
		from := a.claimAt[a.v.State.Job(l.Job).GetSubmittedIndex()]
		if _, moved := a.to[l.Worker]; moved || from == nil || from.isQueued() || state.Current(from.Job).Number != l.Generation {
			continue
		}
		if m := a.offerOf(l.Worker); slices.Contains(a.listMembers(from), m) {
			a.releaseMember(from, m, c)
			givers = append(givers, from)
		}
	}
	return !slices.ContainsFunc(givers, func(from *claim) bool {
		mayEnd := from.size == 0 && (from.Demand.Pausable || slices.ContainsFunc(leavers, func(l Leaver) bool { return l.Job == from.Id && l.EndsGang }))
		return len(from.joiners) > 0 || from.hasWish() || from.ends && !mayEnd
	})
}

// findJoiners returns those of the workers that are free for a job or leave their gangs, and their
// group.
func (a *allocator) findJoiners(c *claim, ids []string) (joiners []offer, group []*pool) {
	for _, id := range ids {
		w, known := a.v.State.Worker(id), a.v.Workers[id]
		to, leaves := a.to[id]
		if w == nil || to != nil {
			continue
		}
		o := a.offerOf(id)
		if group == nil {
			group = c.findGroup(o.pool)
		}
		free := a.v.State.GangOf(id) == nil && a.isPresent(&known) && isIdle(w, &known) || slices.Contains(c.listIdle(), o)
		if (leaves || free) && slices.Contains(group, o.pool) && a.accessOf(c, o.pool) != barred {
			joiners = append(joiners, o)
		}
	}
	return joiners, group
}
