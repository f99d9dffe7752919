package schedule

import (
	"cmp"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// One rule decides who gets a worker. Jobs take turns. The next turn goes to the queue that has the
// least for its guarantee and its weight; in a queue, it goes to the jobs that lack min workers and
// then to those that lack max, each by priority, round (round.go) and age. In its turn a job gets
// all the workers that it lacks for min, or else one more. It takes free workers, and then members
// of the gangs that it outranks (take.go). A job that cannot get min workers gets none, and keeps
// those that could serve it from the jobs after it (line.go).

// grant is the allocation of one job.
type grant struct {
	size    int      // how many workers the job should have: the members that stay, and the joiners
	joiners []string // the best first
	group   []*pool  // of the joiners
	gives   []gift   // members that do not stay
	ends    bool     // no member stays: the gang stores its state, and the job is queued again
	plan    Plan     // has a time if a gang is asked to change for the job
	takes   bool     // the job may take members of other gangs to grow
	retries bool     // the job tries workers again that have refused it
	offers  []offer  // free workers, in the order in which the job wants them
	wait    *wait    // set if the job lacks min workers

	loose map[string]*pool // joiners that any other free worker could replace (pack.go)
}

// gift is a member that a gang gives up for a job. to is nil if the gang is too large.
type gift struct {
	worker string
	to     *claim
}

// allocation has the job of each worker that does not stay where it is. The job is nil if the
// worker leaves its gang, and no job has taken it.
type allocation map[string]*claim

type allocator struct {
	*cluster
	to       allocation
	released []offer  // members that leave their gangs
	sources  []source // the first one gives first
	undo     []func() // takes back the moves of an attempt
	choice   int      // see choosePools
	limited  []*claim // see findTurn
	mostFree int      // workers of one machine, when packJobs begins
}

// allocate sets the grant of each claim. It sends nothing and proposes nothing.
func allocate(k *cluster) allocation {
	a := &allocator{cluster: k, to: allocation{}}
	for _, c := range k.claims {
		a.keepMembers(c)
	}
	for _, c := range k.claims {
		a.resumePlan(c)
	}
	a.listSources()
	for _, waiting := range []bool{true, false} {
		for _, c := range k.claims {
			if (c.size < c.minSize()) == waiting && a.wantsWorkers(c) {
				c.share.turns = append(c.share.turns, c)
			}
		}
	}
	for shares := slices.Clone(k.shares); ; {
		if shares = slices.DeleteFunc(shares, func(x *share) bool { return len(x.turns) == 0 }); len(shares) == 0 {
			a.packJobs()
			for _, c := range k.claims {
				a.exchangeSuspect(c)
			}
			return a.to
		}
		x, step := slices.MinFunc(shares, compareShares), 1
		if len(shares) == 1 {
			step = math.MaxInt // the next turns would all be this job's
		}
		if !a.takeTurn(x.turns[0], step) {
			x.turns = x.turns[1:]
		}
	}
}

// level returns how many workers count when the queue is compared with others. Attempts that come
// and go do not, or else other gangs would change with them.
func (x *share) level() int { return x.size - x.tried }

// compareShares returns which queue has the next turn.
func compareShares(a, b *share) int {
	beyond := func(x *share) int { // 0 if the guarantee covers the turn
		c := x.turns[0]
		need := max(1, c.minSize()-c.size)
		if x.level() < x.guarantee && !c.canFit() { // it takes nothing, and must not delay the next
			need = 1
		}
		return min(1, max(0, x.level()+need-x.guarantee))
	}
	// A gang that waits for members is no further back than a queued job.
	training := func(x *share) int {
		if c := x.turns[0]; c.hasEnded() && c.size < c.minSize() {
			return x.level() - c.size
		}
		return x.level()
	}
	return cmp.Or(cmp.Compare(beyond(a), beyond(b)), cmp.Compare(training(a)*b.weight, training(b)*a.weight),
		cmp.Compare(b.turns[0].Demand.Priority, a.turns[0].Demand.Priority),
		cmp.Compare(a.turns[0].SubmittedIndex, b.turns[0].SubmittedIndex))
}

// canFit reports whether the cluster and the queue's limit have room for min workers of a job.
func (c *claim) canFit() bool {
	return c.minSize() <= c.share.limit && slices.ContainsFunc(c.listGroups(), func(group []*pool) bool {
		present := 0
		for _, p := range group {
			if c.findObstacle(p.ability) == "" {
				present += p.present
			}
		}
		return present >= c.minSize()
	})
}

// keepMembers gives a job its members, except those that leave in any case.
func (a *allocator) keepMembers(c *claim) {
	c.size = c.countMembers()
	c.share.size += c.size
	if g := state.Current(c.Job); len(c.excluded) > 0 && !c.isQueued() && !c.hasEnded() && !c.madeStep &&
		slices.ContainsFunc(g.Members, func(m *logpb.Member) bool { return c.excluded[m.WorkerId].Unable != "" }) {
		c.share.tried += c.size - len(g.Holders)
	}
	if a.isLeaving(c) {
		for _, m := range a.listMembers(c) {
			a.to[m.id], a.released = nil, append(a.released, m)
		}
		c.share.size -= c.size
		c.size = 0
	}
	if c.size > c.maxSize() { // a person has lowered how.workers.max
		members := a.listMembers(c)
		for _, m := range members[min(len(members), c.maxSize()):] {
			a.releaseMember(c, m, nil)
		}
	}
}

// isLeaving reports whether the job's gang will end soon, and free all its members.
func (k *cluster) isLeaving(c *claim) bool {
	_, unstored := k.v.Unstored[c.Id]
	return c.Wish == logpb.JobAction_JOB_ACTION_CANCEL ||
		!c.isQueued() && !c.hasEnded() && !unstored && state.Current(c.Job).YieldsTo != ""
}

// wantsWorkers reports whether a job takes turns. A gang grows only after it has made a step, so
// that each generation makes progress.
func (k *cluster) wantsWorkers(c *claim) bool {
	switch {
	case c.size >= c.maxSize() || k.isLeaving(c) || k.isAtTimeLimit(c) || c.hasFailedJoin():
		return false
	case c.isQueued() || c.hasEnded():
		return true
	case k.supply != nil: // also while its members load, or store their state to leave
		return c.State == logpb.JobState_JOB_STATE_RUNNING && !c.hasWish()
	}
	return c.isTraining() && !k.now.Before(k.restsUntil(c))
}

// isTraining reports whether a job has a gang that has made a step, and is to make more.
func (c *claim) isTraining() bool {
	return c.State == logpb.JobState_JOB_STATE_RUNNING && !c.hasWish() && !state.Current(c.Job).StoreOnly && c.madeStep
}

// takeTurn gives a job min workers, or else up to step more. It reports whether the job may get
// more in another turn.
func (a *allocator) takeTurn(c *claim, step int) bool {
	switch need := c.minSize() - c.size; {
	case c.ends || len(c.gives) > 0:
		return false
	case c.size == 0 && a.lendResolver(c):
		return false
	case need > 0:
		return a.serveJob(c, need) && c.size >= c.minSize()
	}
	if c.group == nil && len(c.listGroups()) > 0 {
		c.group, c.takes = c.listGroups()[0], c.isIntact()
	}
	goal := c.size + min(step, c.maxSize()-c.size)
	a.takeFree(c, min(goal-c.size, a.countRoom(c)))
	for c.size < goal && c.takes && a.takeMembers(c, c.group, 1) {
	}
	return c.size == goal && goal < c.maxSize()
}

// lendResolver gives one free worker to a job whose packages have to be resolved, and reports
// whether it did. That may take hours, in which the job keeps no other workers from later jobs.
func (a *allocator) lendResolver(c *claim) bool {
	if !c.Demand.Builds || !state.WaitsForPin(c.Job) || a.countRoom(c) < 1 {
		return false
	}
	c.group, _ = a.chooseGroup(c, usable)
	a.takeFree(c, 1)
	return c.size > 0
}

// serveJob gives a job the workers that it lacks for min, or makes it wait, and reports whether it
// may get more. Free workers come first, of the numerics class that has the most. Those that have
// refused the job before come last.
func (a *allocator) serveJob(c *claim, need int) bool {
	hasRoom := a.countRoom(c) >= need
	if group, free := a.chooseGroup(c, usable); free >= need && hasRoom {
		c.group = group
		a.takeFree(c, need)
		return true
	}
	for _, group := range c.listGroups() {
		if !a.awaitsMembers(c) && a.takeMembers(c, group, need) {
			c.takes = len(c.excluded) == 0 // a job that may be to blame takes no more than it must
			return true
		}
	}
	if group, free := a.chooseGroup(c, doubtful); free >= need && hasRoom {
		before := c.size
		c.group, c.retries = group, true
		a.takeFree(c, min(c.maxSize()-c.size, a.countRoom(c)))
		c.share.tried += c.size - before
		return false
	}
	a.waitInLine(c, need)
	return false
}

// chooseGroup returns the group with the most free workers for a job, and their number.
func (a *allocator) chooseGroup(c *claim, least access) (best []*pool, most int) {
	for i, group := range c.listGroups() {
		if n := a.countFree(c, group, least); n > most || i == 0 {
			best, most = group, n
		}
	}
	return best, most
}

func (a *allocator) countFree(c *claim, group []*pool, least access) (n int) {
	for _, p := range group {
		if p.left > 0 && a.accessOf(c, p) >= least && a.mayPass(c, p.first) {
			n += p.left
		}
	}
	for _, o := range c.listIdle() {
		if _, given := a.to[o.id]; !given && slices.Contains(group, o.pool) && a.accessOf(c, o.pool) >= least {
			n++
		}
	}
	return n
}

// takeFree gives a job up to n free workers of its group.
func (a *allocator) takeFree(c *claim, n int) {
	for listed := false; n > 0; c.offers = c.offers[1:] {
		if len(c.offers) == 0 && !listed {
			c.offers, listed = a.listOffers(c), true
		}
		if len(c.offers) == 0 {
			return
		}
		o := c.offers[0]
		own := slices.Contains(c.listIdle(), o)
		if _, given := a.to[o.id]; given || !own && !a.mayPass(c, o.first) {
			continue
		}
		if a.accessOf(c, o.pool) == doubtful && !c.retries && !c.isIntact() {
			continue // a running gang has it prepare first, which costs nothing if it refuses
		}
		if !own {
			o.left--
			a.markIfLoose(c, o)
		}
		a.giveWorker(c, o.id)
		n--
	}
}

// listOffers returns the free workers that a job could use, the best first: those with the newest
// state of the job, those that are ready or prepare for it, and the others (pack.go). Last come
// those that it may have killed, and those that have refused it. A gang that can go on, and is
// about to, gets only workers that are ready.
func (a *allocator) listOffers(c *claim) []offer {
	onlyReady := c.gang != nil && c.countMembers() >= c.minSize() && a.supply == nil
	type ranked struct {
		offer
		step       int64
		rank       int
		neighbours int // members on its machine
	}
	var list []ranked
	var has map[machine]int
	for _, o := range slices.Concat(a.knowing[c.Id], c.listIdle()) {
		w, access := a.v.Workers[o.id], a.accessOf(c, o.pool)
		if has == nil {
			has = a.countByMachine(c)
		}
		r := ranked{o, a.heldStep(c, o.id), 2, has[a.findMachine(o.id)]}
		switch {
		case access == barred || onlyReady && !c.isReady(w) || !slices.Contains(c.group, o.pool):
			continue
		case access == doubtful:
			r.rank = 4
		case c.isReady(w):
			r.rank = 0
		case w.Asked == c.Id:
			r.rank = 1
		case c.gang != nil && !c.madeStep && state.RankIn(c.gang.Generation, o.id) >= 0:
			r.rank = 3
		}
		list = append(list, r)
	}
	for _, p := range c.group {
		access, room := a.accessOf(c, p), c.maxSize()-c.size
		if onlyReady || access == barred || p.left == 0 || !a.mayPass(c, p.first) {
			continue
		}
		for a.to[p.free[0]] != nil {
			p.free = p.free[1:]
		}
		for i := 0; i < len(p.free) && room > 0; i++ {
			if a.looks++; a.to[p.free[i]] == nil {
				list, room = append(list, ranked{offer{p.free[i], p}, -1, 2 + 2*int(usable-access), 0}), room-1
			}
		}
	}
	slices.SortFunc(list, func(x, y ranked) int {
		return cmp.Or(cmp.Compare(y.step, x.step), cmp.Compare(x.rank, y.rank), y.neighbours-x.neighbours, cmp.Compare(x.id, y.id))
	})
	offers := make([]offer, len(list))
	for i, r := range list {
		offers[i] = r.offer
	}
	return offers
}

func (a *allocator) giveWorker(c *claim, id string) {
	a.to[id], c.joiners = c, append(c.joiners, id)
	c.size++
	c.share.size++
}
