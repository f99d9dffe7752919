package schedule

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// A broken path does not say which end is at fault. So a job chooses a side: workers with no broken
// path between them. The others are cut off from the job until the path works again.

// maxSides bounds the sides that a decision compares for a job.
const maxSides = 32

// end is a worker at a broken path. Its numbers are 1 or 0.
type end struct {
	id     string
	apart  []*end
	able   int // could train the job
	ready  int // is able, and in no other gang
	member int // is ready, and has the job's state or trains
}

// findCutOff sets the workers that the network keeps from a job.
func (k *cluster) findCutOff(c *claim) {
	if len(c.paths.broken)+len(c.paths.shunned) == 0 {
		return
	}
	c.cutOff = map[string]bool{}
	k.shunMachines(c)
	ends := map[string]*end{}
	for _, path := range k.listBroken(c) {
		for _, id := range path {
			if ends[id] == nil {
				ends[id] = k.weighWorker(c, k.v.State.Worker(id))
			}
		}
		a, b := ends[path[0]], ends[path[1]]
		a.apart, b.apart = append(a.apart, b), append(b.apart, a)
	}
	out := k.chooseSide(c, ends)
	if len(out) > 0 && k.settleForRing(c, ends, out) {
		return
	}
	for e := range out {
		c.cutOff[e.id] = true
	}
}

func (k *cluster) weighWorker(c *claim, w *logpb.Worker) *end {
	e, known, gang := &end{id: w.Id}, k.v.Workers[w.Id], k.v.State.GangOf(w.Id)
	isMember := gang == c.Job && known.Holding.Job == c.Id && (!known.Holding.Left || known.Holding.Step >= 0)
	class := k.v.State.ClassFor(c.Job, w.NumericsClass)
	switch {
	case !k.isPresent(&known) || known.Draining || !c.zone.contains(w):
	case isMember:
		e.able, e.ready, e.member = 1, 1, 1
	case !state.Fits(c.Demand, w) || cmp.Or(c.kind.class, class) != class || c.findObstacle(known.ability()) != "":
	case c.cutOff[w.Id] || c.excluded[w.Id].Unable != "":
	case gang == nil || gang == c.Job:
		e.able, e.ready = 1, 1
	default:
		e.able = 1
	}
	return e
}

// chooseSide returns the ends that the best side leaves out. Of the sides that can train at once,
// that is the one with the most members, and otherwise the largest. Each side grows from another
// end, and adds those with the fewest broken paths first.
func (k *cluster) chooseSide(c *claim, ends map[string]*end) (out map[*end]bool) {
	lacking := c.minSize()
	for w := range k.v.State.Workers() {
		if lacking == 0 || len(ends) == 0 {
			break
		} else if ends[w.Id] == nil {
			lacking -= k.weighWorker(c, w).ready
		}
	}
	order := slices.SortedFunc(maps.Values(ends), func(a, b *end) int {
		return cmp.Or(b.able-a.able, len(a.apart)-len(b.apart), cmp.Compare(a.id, b.id))
	})
	beginnings := [][]*end{slices.DeleteFunc(slices.Clone(order), func(e *end) bool { return e.member == 0 })}
	for i := 0; i < len(order); i += 1 + len(order)/maxSides {
		beginnings = append(beginnings, order[i:i+1])
	}
	var best []int
	for _, first := range beginnings {
		left, sum := growSide(first, order)
		score := []int{0, sum.able, sum.member}
		if sum.ready >= lacking {
			score = []int{1, sum.member, sum.able}
		}
		if slices.Compare(score, best) > 0 {
			best, out = score, left
		}
	}
	return out
}

// growSide takes each end that has no broken path to one that it has taken.
func growSide(first, all []*end) (out map[*end]bool, sum end) {
	out = map[*end]bool{}
	for _, e := range slices.Concat(first, all) {
		if !out[e] {
			for _, other := range e.apart {
				out[other] = true
			}
		}
	}
	for _, e := range all {
		if !out[e] {
			sum.able, sum.ready, sum.member = sum.able+e.able, sum.ready+e.ready, sum.member+e.member
		}
	}
	return out, sum
}

// shunMachines cuts off the machines whose workers have failed to join, while the gang can train
// without them.
func (k *cluster) shunMachines(c *claim) {
	if c.isQueued() || !slices.ContainsFunc(slices.Collect(maps.Values(c.paths.shunned)), func(s shun) bool { return k.now.Before(s.until) }) {
		return
	}
	members := 0
	for _, m := range state.Current(c.Job).Members {
		if w := k.v.State.Worker(m.WorkerId); w != nil {
			members += k.weighWorker(c, w).member
		}
	}
	for w := range k.v.State.Workers() {
		if members >= c.minSize() && k.now.Before(c.paths.shunned[machineOf(w)].until) && k.v.State.GangOf(w.Id) != c.Job {
			c.cutOff[w.Id] = true
		}
	}
}

// rejectNewcomers returns a gang that has ended to the members of the last gang that made a step,
// if a join has failed and nothing else explains that. Probes do not find every fault.
func (k *cluster) rejectNewcomers(c *claim, g *gang) {
	if c.madeStep || g.StoreOnly || !c.hasLinkFault(g) {
		return
	}
	var last *logpb.Generation
	for _, old := range c.Generations {
		if old.ResumeStep < g.ResumeStep {
			last = old
		}
	}
	var veterans, newcomers []string
	for _, m := range g.members {
		if last == nil || state.RankIn(last, m.WorkerId) < 0 {
			newcomers = append(newcomers, m.WorkerId)
		} else if slices.Contains(g.survivors, m.WorkerId) {
			veterans = append(veterans, m.WorkerId)
		}
	}
	if len(veterans) >= c.minSize() && k.newestStep(c, veterans) >= g.ResumeStep {
		g.survivors, g.rejected = veterans, newcomers
	}
}

func (c *claim) hasFailedJoin() bool { return c.hasEnded() && len(c.gang.rejected) > 0 }

// hasLinkFault reports whether a gang has failed although the leader hears all members, and none of
// them has a cause of its own.
func (c *claim) hasLinkFault(g *gang) bool {
	return g.fault && g.absent == 0 && len(g.Doubted) == 0 && !slices.ContainsFunc(g.members, func(m member) bool {
		return m.draining || m.holding.OwnFault || c.excluded[m.WorkerId].Unable != ""
	})
}

// listCutOff returns the members of a gang that has ended that are cut off.
func (c *claim) listCutOff() (ids []string) {
	for _, m := range c.gang.members {
		if m.left && c.cutOff[m.WorkerId] {
			ids = append(ids, m.WorkerId)
		}
	}
	return ids
}
