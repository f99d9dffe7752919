package schedule

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
)

// wait says why a job does not get min workers.
type wait struct {
	have     int    // workers that it has, or that are free for it
	atLimit  bool   // its queue has no room for it
	behind   *claim // keeps all workers that could serve it, or the room in its queue
	resting  *claim // could give up members, but has done so a moment ago
	capacity int    // the most workers that it could ever have together
	turn     *claim // when this job has reached its time limit, there are enough workers
}

func (c *claim) waitFor() *wait {
	if c.wait == nil {
		c.wait = &wait{}
	}
	return c.wait
}

// waitInLine makes a job wait. It keeps its place: later jobs get neither the workers that could
// serve it, nor its part of the queue's limit. A job keeps nothing if the cluster could never serve
// it, or if it is new and a worker has just refused it. At the limit it keeps no workers from other
// queues.
func (a *allocator) waitInLine(c *claim, need int) {
	w, x := c.waitFor(), c.share
	group, free := a.chooseGroup(c, doubtful)
	w.have, w.atLimit = c.size+free, a.countRoom(c) < need
	if state.WaitsForPin(c.Job) && !w.atLimit { // one worker can read the data meanwhile
		c.group, c.retries = group, true
		a.takeFree(c, 1)
	}
	// The data of a job that has trained may come back, so it waits for workers that have refused
	// it.
	least, trained := usable, a.hasTrained(c)
	if trained {
		least = doubtful
	}
	keeps, open := c.minSize() <= x.limit && (trained || !a.isDoubted(c)), false
	for _, group := range c.listGroups() {
		serves := func(p *pool) bool { return p.present > 0 && a.accessOf(c, p) >= least }
		capacity, alone := 0, true
		for _, p := range group {
			if serves(p) {
				capacity += p.present
				alone, open = alone && p.first == nil, open || a.mayPass(c, p.first)
				w.behind = cmp.Or(w.behind, p.first)
			}
		}
		if !keeps || capacity < c.minSize() {
			continue
		}
		w.capacity = max(w.capacity, min(capacity, x.limit))
		if alone && (!w.atLimit || x.first == nil) {
			w.turn = cmp.Or(w.turn, a.findTurn(c, group))
		}
		for _, p := range group {
			if p.first == nil && !w.atLimit && serves(p) {
				p.first = c
			}
		}
	}
	if w.atLimit && x.limit-x.size >= need {
		w.behind = x.first
	} else if open || w.atLimit {
		w.behind = nil
	}
	if w.capacity > 0 && (x.first == nil || w.atLimit) {
		x.first, x.held = cmp.Or(x.first, c), x.held+c.minSize()-c.size
	}
}

// countRoom returns how many more workers the limit of its queue allows a job.
func (a *allocator) countRoom(c *claim) int {
	x := c.share
	if x.limit == state.MaxWorkers || a.mayPass(c, x.first) {
		return x.limit - x.size
	}
	return x.limit - x.size - x.held
}

// mayPass reports whether a job may have free workers that are kept for the first job in line,
// which may be nil. It may if the first one begins no later for that.
func (a *allocator) mayPass(c, first *claim) bool {
	switch {
	case first == nil || first == c:
		return true
	case c.isQueued(): // it ends before the first one has its turn
		if first.wait.turn == nil {
			return false
		}
		at, limited := a.endsBy(c)
		turn, _ := a.endsBy(first.wait.turn)
		return limited && !at.After(turn)
	case c.hasEnded() && c.size < c.minSize(): // it only replaces what it has lost
		return true
	case c.share != first.share || c.Demand.Priority < first.Demand.Priority || first.Demand.Mixed ||
		first.wait.capacity-c.countMembers() >= first.minSize():
		return false
	}
	// The first one has to wait for the end of this gang anyway, if the other workers are too few.
	others := first.wait.capacity
	for _, m := range a.listMembers(c) {
		if first.findGroup(m.pool) != nil {
			others--
		}
	}
	return others < first.minSize()
}

// findTurn returns the job after whose time limit a waiting job has min workers of a group, and
// room for them in its queue. It returns nil if that time is unknown.
func (a *allocator) findTurn(c *claim, group []*pool) *claim {
	if a.limited == nil {
		a.limited = slices.DeleteFunc(slices.Clone(a.claims), func(o *claim) bool { return o.Demand.TimeLimitMs == 0 })
		endOf := func(o *claim) time.Time { at, _ := a.endsBy(o); return at }
		slices.SortStableFunc(a.limited, func(x, y *claim) int { return endOf(x).Compare(endOf(y)) })
	}
	a.choosePools(c, group)
	need, room := c.minSize()-c.size, a.countRoom(c)
	lacking := need - a.countFree(c, group, usable)
	for _, o := range a.limited {
		if o == c || o.size == 0 {
			continue
		}
		for _, m := range a.listMembers(o) {
			if _, moved := a.to[m.id]; !moved && m.chosen == a.choice {
				lacking--
			}
		}
		for _, id := range o.joiners {
			if a.offerOf(id).chosen == a.choice {
				lacking--
			}
		}
		if o.share == c.share {
			room += o.size
		}
		if lacking <= 0 && room >= need {
			return o
		}
	}
	return nil
}
