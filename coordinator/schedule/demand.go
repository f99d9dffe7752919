package schedule

import (
	"slices"
	"strconv"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/release"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// The demand has no rules of its own for turns, limits and priorities. It offers the allocator an
// ample supply of imaginary workers, and counts how many of them the jobs take.

// WorkerKind describes the workers that a caller could start.
type WorkerKind struct {
	Device     string // cpu or cuda
	Labels     map[string]string
	AnyLabels  bool   // they have whichever labels a job needs
	Class      string // empty: whichever numerics class a job needs
	NoPrograms bool
	// Max is the most workers that the caller would run. If it is set, jobs that are too large or
	// that these workers refuse ask for fewer. View.Lenders must then have the caller.
	Max *int
}

// includes reports whether a registered worker is of this kind. It may have further labels.
func (kind WorkerKind) includes(w *logpb.Worker) bool {
	return w != nil && state.DeviceKind(w.Device) == kind.Device && kind.matchesLabels(w) &&
		(kind.Class == "" || kind.Class == w.NumericsClass)
}

// poolIDLabel tells pools with equal names apart. The Slurm script and the chart set it.
const poolIDLabel = "pool-id"

// matchesLabels reports whether a worker has the labels of this kind. It may lack the pool's id,
// because a pool can still have workers that it started before it had one.
func (kind WorkerKind) matchesLabels(w *logpb.Worker) bool {
	for name, value := range kind.Labels {
		own, hasLabel := w.Label[name]
		if own != value && (hasLabel || name != poolIDLabel) {
			return false
		}
	}
	return true
}

// CountWanted returns how many workers of a kind the jobs could use, including those that they have
// already. Like Decide, it is a pure function.
func CountWanted(now time.Time, v View, policy Policy, kind WorkerKind) (wanted int) {
	// Pauses between moves are over by the time that a new worker arrives.
	v.Plans, policy.RestTime = nil, 0
	actual := surveyCluster(now, v, policy)
	allocate(actual)
	ample := surveyCluster(now, v, policy)
	wanted = ample.countTaken(actual, kind, state.MaxWorkers)
	for _, size := range ample.listPassingSupplies() {
		wanted = max(wanted, surveyCluster(now, v, policy).countTaken(actual, kind, size))
	}
	return wanted
}

// listPassingSupplies returns the sizes of supply at which jobs may take more workers than from an
// ample one. A job keeps its place at its queue's limit only in a cluster that is large enough for
// it. With one worker fewer, the jobs behind it pass.
func (k *cluster) listPassingSupplies() (sizes []int) {
	for _, c := range k.claims {
		if c.wait == nil || !c.wait.atLimit || c.wait.capacity == 0 {
			continue
		}
		for _, group := range c.listGroups() {
			size := c.minSize() - 1
			for _, p := range group {
				if p != k.supply && k.accessOf(c, p) == usable {
					size -= p.present
				}
			}
			if size >= 0 && slices.Contains(group, k.supply) && !slices.Contains(sizes, size) {
				sizes = append(sizes, size)
			}
		}
	}
	return sizes
}

// countTaken allocates with at most size imaginary workers, and returns how many workers of their
// kind the jobs then have. actual is the allocation without them.
func (k *cluster) countTaken(actual *cluster, kind WorkerKind, size int) (wanted int) {
	v := k.v
	withheld := actual.listWithheld(kind)
	k.addSupply(kind, size)
	for i, c := range k.claims {
		if served := actual.claims[i]; c.isQueued() && served.size >= c.minSize() && !served.retries && !c.Demand.Mixed {
			c.kind.class = v.State.ClassFor(c.Job, served.group[0].class) // it is about to begin
		}
		if _, all, _ := k.findRefusals(c); all {
			c.ceiling = max(c.minSize(), c.countMembers())
		}
		if withheld[c.Id] {
			continue
		}
		if c.Demand.Device == kind.Device && (kind.AnyLabels || c.zone.contains(&logpb.Worker{Label: kind.Labels})) {
			c.groups = k.listSuppliedGroups(c)
		}
	}
	to := allocate(k)
	taken := map[string]*claim{} // by real worker
	for _, c := range k.claims {
		staying := slices.DeleteFunc(c.listSeated(), func(id string) bool { _, moved := to[id]; return moved })
		for _, id := range slices.Concat(staying, c.joiners) {
			if k.isImaginary(id) {
				wanted++
			} else if kind.includes(v.State.Worker(id)) {
				wanted++
				taken[id] = c
			}
		}
	}
	return wanted + actual.countForRefused(kind, taken)
}

// imaginary begins the ids of the supply. No real id has it, since it is not UTF-8, and it sorts
// last, so that jobs take real workers first.
const imaginary = "\xff"

func (k *cluster) isImaginary(id string) bool { return k.supply != nil && id >= imaginary }

// addSupply makes a pool of imaginary workers that is larger than all jobs together, unless that
// exceeds the limit.
func (k *cluster) addSupply(of WorkerKind, limit int) {
	n := k.v.State.WorkerCount()
	for _, c := range k.claims {
		n = min(n+c.maxSize(), limit)
	}
	k.settling = false
	// New workers are of the leader's own version.
	able := ability{level: release.Own, noPrograms: of.NoPrograms}
	k.supply = &pool{kind: kind{device: of.Device, class: of.Class}, ability: able, present: n, left: n}
	for i := range n {
		k.supply.free = append(k.supply.free, imaginary+strconv.Itoa(state.MaxWorkers+i))
	}
}

// listSuppliedGroups is listGroups with the supply, or nil if its numerics class rules the job out.
func (k *cluster) listSuppliedGroups(c *claim) [][]*pool {
	own, groups := c.kind, slices.Clone(c.listGroups())
	if k.supply.class != "" && !c.Demand.Mixed {
		own.class = k.v.State.ClassFor(c.Job, k.supply.class)
	}
	mayMove := c.MayMove && c.countMembers() == 0 && !c.expectsClass() && k.v.State.CanMoveTo(c.Job, k.supply.class)
	switch {
	case own.class == "" && !c.Demand.Mixed: // the new workers may match none of the present ones
		return append(groups, []*pool{k.supply})
	case c.kind.class != "" && c.kind != own && !mayMove:
		return nil
	}
	return append([][]*pool{append(slices.Concat(c.zone.groups[own]...), k.supply)}, groups...)
}

// listSeated returns the workers that countMembers counts.
func (c *claim) listSeated() []string {
	switch {
	case c.isQueued():
		return nil
	case c.hasEnded():
		return slices.Clone(c.gang.survivors)
	}
	return listIDs(state.Current(c.Job))
}
