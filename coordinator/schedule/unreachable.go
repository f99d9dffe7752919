package schedule

import (
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// A gang above its minimum goes on without a member that the others keep blaming (exclusions.go).
// A gang at its minimum cannot, so it exchanges that member for an idle worker. This covers the
// faults that probes miss, such as those within one machine.

// attemptsBeforeExchange is how many gangs of a member must have failed at the same step. A single
// failure may have been a passing fault.
const attemptsBeforeExchange = 2

// exchangeSuspect replaces one member of a gang that cannot form its ring. It runs after all turns,
// and takes only a worker that is left over, since the blame may be wrong. Without such a worker,
// the gang tries again as it is.
func (a *allocator) exchangeSuspect(c *claim) {
	if a.supply != nil || !a.repeatsFailedGang(c) || c.share.used > c.share.limit {
		return
	}
	suspect := c.findSuspect()
	if c.countAttempts()[suspect.WorkerId] < attemptsBeforeExchange {
		return
	}
	staying := slices.DeleteFunc(slices.Clone(c.gang.survivors), func(id string) bool { return id == suspect.WorkerId })
	substitute, found := a.findSubstitute(c, staying)
	if !found {
		return
	}
	suspect.goesOn = false
	c.gang.exchanged = []string{suspect.WorkerId}
	c.gang.survivors = staying
	c.members = nil
	c.share.used--
	substitute.left--
	a.to[substitute.id] = c
	c.joiners = []string{substitute.id}
}

// repeatsFailedGang reports whether a job would try the very members again that have just failed to
// connect, because it has no trusted member to spare.
func (k *cluster) repeatsFailedGang(c *claim) bool {
	g := c.gang
	if !c.hasEnded() || c.madeStep || c.hasWish() || g.StoreOnly || !c.hasLinkFault(g) {
		return false
	}
	if len(g.survivors) < max(len(g.members), c.minSize()) || len(c.joiners) > 0 || len(c.gives) > 0 {
		return false
	}
	trusted, votes := 0, 0
	for _, m := range g.members {
		if m.holding.Culprit == m.WorkerId {
			return false // the cause is known, and it is no link
		}
		if !k.isExcluded(c, m.WorkerId) {
			trusted++
		}
		votes += g.countVotes(m.WorkerId)
	}
	return votes > 0 && trusted <= c.minSize()
}

// listAttempts returns the gangs that have tried to make the job's next step, the oldest first.
func (c *claim) listAttempts() []*logpb.Generation {
	first := len(c.Generations) - 1
	for first > 0 && c.Generations[first-1].ResumeStep == c.gang.ResumeStep {
		first--
	}
	return c.Generations[first:]
}

// countAttempts returns, by worker, how many attempts it has made together with all of the others.
func (c *claim) countAttempts(others ...string) map[string]int {
	attempts := map[string]int{}
	for _, g := range c.listAttempts() {
		members := map[string]bool{}
		for _, m := range g.Members {
			members[m.WorkerId] = true
		}
		if !slices.ContainsFunc(others, func(id string) bool { return !members[id] }) {
			for id := range members {
				attempts[id]++
			}
		}
	}
	return attempts
}

// countSuspicions returns, by worker, how often it or a neighbour in the ring was excluded in vain.
func (c *claim) countSuspicions() map[string]int {
	suspicions := map[string]int{}
	attempts := c.listAttempts()
	for i, next := range attempts[1:] {
		for _, cause := range next.Causes {
			if cause.Cause == history.CauseExcluded {
				for _, rank := range listLinkEnds(attempts[i], cause.Worker) {
					suspicions[attempts[i].Members[rank].WorkerId]++
				}
			}
		}
	}
	return suspicions
}

// listLinkEnds returns the ranks of a member and of its neighbours in the ring.
func listLinkEnds(g *logpb.Generation, worker string) []int {
	rank, size := state.RankIn(g, worker), len(g.Members)
	if rank < 0 {
		return nil
	}
	return slices.Compact([]int{rank, (rank + 1) % size, (rank + size - 1) % size})
}

func (g *gang) countVotes(worker string) int {
	if b := g.blames[worker]; b != nil {
		return b.votes
	}
	return 0
}

// findSuspect returns the member that is most likely at fault: at first, the one that most others
// blame. But either end of a failed link may be the cause. So if an exchange has not helped, and a
// neighbour of the exchanged member now blames its new neighbour, that accuser is next.
func (c *claim) findSuspect() (suspect *member) {
	g, suspicions := c.gang, c.countSuspicions()
	var highest []int
	for rank, m := range g.members {
		votes := g.countVotes(m.WorkerId)
		accuses := !m.holding.Requested && slices.Contains(listLinkEnds(g.Generation, m.holding.Culprit), rank)
		score := []int{suspicions[m.WorkerId], votes}
		if (votes > 0 || accuses) && slices.Compare(score, highest) >= 0 {
			suspect, highest = &g.members[rank], score
		}
	}
	return suspect
}

// findSubstitute returns the free worker that has failed least often, first with the members that
// stay and then with any. Of those, it prefers one that prepares for the job, and then one on a
// machine with many members.
func (a *allocator) findSubstitute(c *claim, staying []string) (best offer, found bool) {
	together, attempts := c.countAttempts(staying...), c.countAttempts()
	neighbours := a.countByMachine(c)
	var highest []int
	for _, p := range slices.Concat(c.listGroups()...) {
		if p.left == 0 || a.accessOf(c, p) != usable {
			continue
		}
		for _, id := range p.allFree {
			prepares := 0
			if w := a.v.Workers[id]; w.Asked == c.Id || c.isReady(w) {
				prepares = 1
			}
			score := []int{-together[id], -attempts[id], prepares, neighbours[a.findMachine(id)]}
			if a.to[id] == nil && slices.Compare(score, highest) > 0 {
				best, highest = offer{id, p}, score
			}
		}
	}
	return best, highest != nil
}
