package schedule

import (
	"maps"
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/state"
)

// The turns decide how many free workers a job gets. This file decides which: those on the fewest
// machines, equally many on each if that can be, since only then a gang sums in two levels, and
// otherwise the tightest fit, which keeps whole machines for later jobs. No member moves for that.

// vacancy has the free workers of a machine, by id.
type vacancy struct {
	machine
	workers []offer
}

// listVacancies returns the machines with workers that were free before the allocation.
func (k *cluster) listVacancies() map[machine]*vacancy {
	if k.vacancies == nil {
		k.vacancies = map[machine]*vacancy{}
		for _, p := range k.findZone(nil).pools {
			for _, id := range p.allFree {
				m := k.findMachine(id)
				if k.vacancies[m] == nil {
					k.vacancies[m] = &vacancy{machine: m}
				}
				k.vacancies[m].workers = append(k.vacancies[m].workers, offer{id, p})
			}
		}
	}
	return k.vacancies
}

// markIfLoose marks a free worker that a job gets, unless it has done something for the job.
func (a *allocator) markIfLoose(c *claim, o offer) {
	if a.supply != nil {
		return // imaginary workers have no machines
	}
	if w := a.v.Workers[o.id]; slices.Contains([]string{w.Asked, w.Prepared, w.Holding.Job}, c.Id) || a.accessOf(c, o.pool) != usable {
		return
	}
	if c.loose == nil {
		c.loose = map[string]*pool{}
	}
	c.loose[o.id] = o.pool
}

// packJobs replaces the loose joiners of all jobs by better placed ones.
func (a *allocator) packJobs() {
	var jobs []*claim
	for _, c := range a.claims {
		c.joiners = slices.DeleteFunc(c.joiners, func(id string) bool {
			p, isLoose := c.loose[id]
			if isLoose {
				delete(a.to, id)
				p.free = p.allFree
			}
			return isLoose
		})
		if len(c.loose) > 0 {
			jobs = append(jobs, c)
		}
	}
	if len(jobs) == 0 {
		return
	}
	machines := slices.SortedFunc(maps.Values(a.listVacancies()), func(x, y *vacancy) int { return x.compare(y.machine) })
	for _, v := range machines {
		v.workers = slices.DeleteFunc(v.workers, func(o offer) bool { return a.to[o.id] != nil })
		a.mostFree = max(a.mostFree, len(v.workers))
	}
	for _, c := range jobs {
		for len(machines[0].workers) == 0 {
			machines = machines[1:]
		}
		a.packJob(c, machines)
	}
}

// packJob chooses among all pools that the job may use. If that would leave too few workers of a
// pool for other jobs, the job gets as many of each pool as its turns gave it.
func (a *allocator) packJob(c *claim, machines []*vacancy) {
	granted := map[*pool]int{}
	for _, p := range c.loose {
		granted[p]++
		p.left++
	}
	a.choosePools(c, c.group)
	for _, p := range c.group {
		if p.left == 0 {
			p.chosen = 0
		} else if granted[p] > 0 {
			p.chosen = a.choice
		}
	}
	if a.takeVacancies(c, machines, len(c.loose)) {
		return
	}
	for _, p := range c.zone.pools {
		if a.choice++; granted[p] > 0 {
			p.chosen = a.choice
			a.takeVacancies(c, machines, granted[p])
		}
	}
}

// takeVacancies gives a job n workers of the chosen pools, or none if a pool has too few left.
func (a *allocator) takeVacancies(c *claim, machines []*vacancy, n int) bool {
	own, others := a.listBins(c, machines, n)
	var picked []offer
	wanted := map[*pool]int{}
	for _, b := range fillBins(own, others, n) {
		for i := 0; b.takes > 0; i++ {
			if o := b.workers[i]; o.chosen == a.choice {
				if wanted[o.pool]++; wanted[o.pool] > o.left {
					return false
				}
				picked, b.takes = append(picked, o), b.takes-1
			}
		}
	}
	if len(picked) < n {
		return false
	}
	for _, o := range picked {
		v := a.vacancies[a.findMachine(o.id)]
		i := slices.Index(v.workers, o) // near the front
		copy(v.workers[1:], v.workers[:i])
		v.workers, o.left = v.workers[1:], o.left-1
		a.to[o.id], c.joiners = c, append(c.joiners, o.id)
	}
	return true
}

// bin is a machine as one job sees it.
type bin struct {
	*vacancy         // nil if the machine has no free worker
	has, room, takes int
}

// largeMachine is the number of spare workers beyond which all machines fit equally badly.
const largeMachine = 64

// countByMachine counts the members and joiners of a job.
func (k *cluster) countByMachine(c *claim) map[machine]int {
	has := map[machine]int{}
	for _, m := range k.listMembers(c) {
		has[k.findMachine(m.id)]++
	}
	for _, id := range c.joiners {
		has[k.findMachine(id)]++
	}
	return has
}

// listBins returns the machines on which a job has workers, and of the others as many of each size
// as n workers could need.
func (a *allocator) listBins(c *claim, machines []*vacancy, n int) (own, others []bin) {
	has := a.countByMachine(c)
	measure := func(v *vacancy) (room int) {
		for i := 0; v != nil && i < len(v.workers) && room < n+largeMachine; i++ {
			if v.workers[i].chosen == a.choice {
				room++
			}
		}
		return room
	}
	for _, m := range slices.SortedFunc(maps.Keys(has), machine.compare) {
		own = append(own, bin{a.vacancies[m], has[m], measure(a.vacancies[m]), 0})
	}
	listed := make([]int, n+largeMachine+1) // by room
	for _, v := range machines {
		if a.looks++; len(others) == n*a.mostFree {
			break // each room is listed n times, as with one worker a machine
		}
		if room := measure(v); room > 0 && listed[room] < n && has[v.machine] == 0 {
			if others, listed[room] = append(others, bin{vacancy: v, room: room}), listed[room]+1; room == n && len(own) == 0 {
				break // nothing fits better
			}
		}
	}
	return own, others
}

// fillBins returns the machines of a gang that gets n more workers, and how many it takes of each.
func fillBins(own, others []bin, n int) []bin {
	size, lacking := n, n
	for _, b := range own {
		size, lacking = size+b.has, lacking-b.room
	}
	bins := slices.Concat(own, findTightest(others, lacking))
	each := size / max(1, len(bins))
	isUneven := func(b bin) bool { return b.has > each || b.has+b.room < each }
	others = slices.DeleteFunc(others, isUneven)
	if each*len(bins) == size && !slices.ContainsFunc(own, isUneven) && len(own)+len(others) >= len(bins) {
		slices.SortStableFunc(others, func(x, y bin) int { return x.room - y.room })
		bins = slices.Concat(own, others)[:len(bins)]
	} else {
		each = size
	}
	for i := range bins {
		bins[i].takes = min(bins[i].room, each-bins[i].has, n)
		n -= bins[i].takes
	}
	return bins
}

// findTightest returns the fewest bins with room for n workers, and of these sets the one with the
// least room.
func findTightest(bins []bin, n int) (found []bin) {
	type set struct {
		last, count, room int
		rest              *set
	}
	if n <= 0 {
		return nil
	}
	best := make([]*set, n+1) // by room; the last one has n or more
	best[0] = &set{}
	for i, b := range bins {
		for _, from := range slices.Backward(best[:n]) {
			if from == nil {
				continue
			}
			count, room := from.count+1, from.room+b.room
			if old := best[min(n, room)]; old == nil || count < old.count || count == old.count && room < old.room {
				best[min(n, room)] = &set{i, count, room, from}
			}
		}
	}
	for s := best[n]; s != nil && s.count > 0; s = s.rest {
		found = append(found, bins[s.last])
	}
	slices.Reverse(found)
	return found
}

// preferNeighbours replaces spares by free workers on the gang's own machines.
func (r *reconciler) preferNeighbours(c *claim, spares []string) []string {
	var near []string
	var last *vacancy
	for _, m := range state.Current(c.Job).Members {
		v := r.listVacancies()[r.findMachine(m.WorkerId)]
		if v == nil || v == last {
			continue
		}
		last = v
		for ; len(v.workers) > 0 && len(near) < len(spares); v.workers = v.workers[1:] {
			if o := v.workers[0]; r.maySpare(c, o.pool) && c.findGroup(o.pool) != nil && r.isUnclaimed(o.id) {
				near = append(near, o.id)
			}
		}
	}
	far := slices.DeleteFunc(slices.Clone(spares), func(id string) bool { return slices.Contains(near, id) })
	return slices.Concat(near, far)[:len(spares)]
}
