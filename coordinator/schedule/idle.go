package schedule

import (
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
)

// The decision that assigns workers also dismisses the idle ones, so the two cannot race.

// Patience multiplies the idle limit of a worker that a job is waiting to use. Without it, workers
// that arrive one by one would never meet. The bound frees them if the others never come.
const Patience = 4

// dismissIdle keeps the clocks of the free workers that have an idle limit, and has the cluster
// forget those whose time is up.
func (r *reconciler) dismissIdle() {
	r.out.IdleSince = make(map[string]time.Time, len(r.borrowed))
	awaited := map[*pool]bool{}
	spent := r.listSpent()
	for _, o := range r.borrowed {
		w, to := r.v.Workers[o.id], r.to[o.id]
		since, known := r.v.IdleSince[o.id]
		// Preparing as a spare, or for a job that it has refused, does not restart the clock.
		if !known || since.After(r.now) || to != nil && r.accessOf(to, o.pool) == usable {
			since = r.now
		}
		r.out.IdleSince[o.id] = since
		isBusy := to != nil || w.Asked != "" || r.out.Prepares[o.id].Job != ""
		if spent[o.id] && !isBusy && !r.holdsUnstored(w.Holding) && !r.hasUseFor(o.pool) {
			r.out.Idle = append(r.out.Idle, o.id)
			r.lost = append(r.lost, o.id)
			continue
		}
		if r.now.Sub(since) < w.IdleLimit || isBusy || r.holdsUnstored(w.Holding) {
			continue
		}
		if _, found := awaited[o.pool]; !found {
			awaited[o.pool] = slices.ContainsFunc(r.claims, func(c *claim) bool { return r.awaitsPool(c, o.pool) })
		}
		if !awaited[o.pool] || r.now.Sub(since)/Patience >= w.IdleLimit {
			r.out.Idle, r.lost = append(r.out.Idle, o.id), append(r.lost, o.id)
		}
	}
}

// awaitsPool reports whether a job will take workers of a pool once there are enough of them, or
// once its gang may grow.
func (k *cluster) awaitsPool(c *claim, p *pool) bool {
	need := max(1, c.minSize()-c.size)
	return c.size < c.maxSize() && c.share.size+need <= c.share.limit && !c.hasWish() &&
		c.findGroup(p) != nil && k.accessOf(c, p) == usable
}

// hasUseFor reports whether a job that can get enough workers is waiting to use a pool.
func (k *cluster) hasUseFor(p *pool) bool {
	return slices.ContainsFunc(k.claims, func(c *claim) bool {
		_, exceeds := k.exceedsCapacity(c, k.lenders)
		return !exceeds && k.awaitsPool(c, p)
	})
}

// holdsUnstored reports whether a former member has steps that are not stored, and that no intact
// gang has gone beyond.
func (k *cluster) holdsUnstored(h Holding) bool {
	j := k.v.State.Job(h.Job)
	if j == nil || !state.Live(j) {
		return false
	}
	c := k.claimAt[j.SubmittedIndex]
	return h.Step > c.storedStep() && !(c.isIntact() && c.madeStep)
}
