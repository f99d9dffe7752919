package schedule

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// A lender is what the manual calls a pool: a caller that asks for the demand, and starts workers.

const (
	// lenderLease is how long the leader remembers a lender after its last call.
	lenderLease = 10 * time.Minute
	// lenderRollCall is how long a new leader expects calls from lenders that it does not know yet.
	lenderRollCall = 2 * time.Minute
	maxLenders     = 256
)

// Lenders lists the callers that have asked for the demand lately. A value never changes.
type Lenders []lender

type lender struct {
	WorkerKind
	key     string
	askedAt time.Time
}

// Key identifies the caller that asks for this kind of worker. A pool keeps its key when its
// maximum changes.
func (kind WorkerKind) Key() string {
	return fmt.Sprintf("%s %q %q %t %t %t", kind.Device, kind.Labels, kind.Class, kind.AnyLabels, kind.NoPrograms, kind.Max != nil)
}

// limit returns the most workers that the caller would run.
func (kind WorkerKind) limit() int {
	if kind.Max == nil {
		return state.MaxWorkers
	}
	return *kind.Max
}

// WithCall returns the list after a call, and whether the lender or its maximum is new. Callers
// with AnyLabels only display the demand, and are not listed.
func (old Lenders) WithCall(now time.Time, kind WorkerKind) (next Lenders, isNew bool) {
	if kind.AnyLabels {
		return old, false
	}
	caller := lender{kind, kind.Key(), now}
	next = old.listRecent(now)
	i := slices.IndexFunc(next, func(l lender) bool { return l.key == caller.key })
	if i < 0 {
		next = append(next, caller)
		return next[max(0, len(next)-maxLenders):], true
	}
	isNew = next[i].limit() != caller.limit()
	next[i] = caller
	return next, isNew
}

func (old Lenders) listRecent(now time.Time) Lenders {
	return slices.DeleteFunc(slices.Clone(old), func(l lender) bool { return now.Sub(l.askedAt) > lenderLease })
}

// describe names the lender for people.
func (l lender) describe() string {
	if name := l.Labels["pool"]; name != "" {
		if id := l.Labels[poolIDLabel]; id != "" {
			return fmt.Sprintf("pool %s (%s=%s)", name, poolIDLabel, id)
		}
		return "pool " + name
	}
	labels, _ := job.LabelsOf(l.Labels) // the service has checked them
	if labels == "" {
		return "the pool"
	}
	return "the pool with " + string(labels)
}

// matchesLender reports whether a job could use the workers that a lender says it starts.
func (k *cluster) matchesLender(c *claim, l lender) bool {
	if c.Demand.Device != l.Device || c.Demand.Program && l.NoPrograms {
		return false
	}
	if !c.zone.contains(&logpb.Worker{Label: l.Labels}) {
		return false
	}
	return l.Class == "" || k.matchesClass(c, l.Class) || k.mayMoveTo(c, l.Class)
}

func (k *cluster) matchesClass(c *claim, class string) bool {
	return c.kind.class == "" || c.kind.class == k.v.State.ClassFor(c.Job, class)
}

func (k *cluster) mayMoveTo(c *claim, class string) bool {
	return c.MayMove && c.countMembers() == 0 && k.v.State.CanMoveTo(c.Job, class)
}

// listLent returns the registered workers of a lender.
func (k *cluster) listLent(l lender) []offer {
	lent, listed := k.lent[l.key]
	if listed {
		return lent
	}
	for w := range k.v.State.Workers() {
		if l.includes(w) {
			lent = append(lent, k.offerOf(w.Id))
		}
	}
	if k.lent == nil {
		k.lent = map[string][]offer{}
	}
	k.lent[l.key] = lent
	return lent
}

// isStaying reports whether a worker is present, and is not about to end.
func (k *cluster) isStaying(id string) bool {
	known := k.v.Workers[id]
	return k.isPresent(&known) && !known.Draining
}

// exceedsCapacity reports whether some of the lenders match a job, and cannot give it min workers
// even together with all other workers. If so, it also returns how many they could give.
func (k *cluster) exceedsCapacity(c *claim, lenders Lenders) (capacity int, exceeds bool) {
	if c.SubmittedMs < k.v.Since.UnixMilli() && k.now.Sub(k.v.Since) < lenderRollCall {
		return 0, false // a wrong answer would make a lender cancel the job's pending workers
	}
	var matching Lenders
	for _, l := range lenders {
		if !k.matchesLender(c, l) {
			continue
		}
		if l.limit() >= c.minSize() {
			return 0, false
		}
		matching = append(matching, l)
	}
	if len(matching) == 0 {
		return 0, false
	}
	lentIn := map[*pool]int{}
	for _, l := range matching {
		running := 0
		for _, o := range k.listLent(l) {
			if k.isStaying(o.id) {
				running++
				lentIn[o.pool]++
			}
		}
		capacity += max(l.limit(), running)
	}
	capacity += c.countOtherWorkers(lentIn)
	return capacity, capacity < c.minSize()
}

// countOtherWorkers returns the most workers that one gang of the job could have without lenders.
// lentIn counts the lenders' workers.
func (c *claim) countOtherWorkers(lentIn map[*pool]int) (most int) {
	groups := c.listGroups()
	if c.MayMove {
		groups = c.zone.groups[kind{device: c.Demand.Device}]
	}
	for _, group := range groups {
		others := 0
		for _, p := range group {
			if c.findObstacle(p.ability) == "" {
				others += max(0, p.expected-lentIn[p])
			}
		}
		most = max(most, others)
	}
	return most
}
