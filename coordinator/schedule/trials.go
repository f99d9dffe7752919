package schedule

import (
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/coordinator/state"
)

// This file collects the answers of borrowed workers for backoff.go, and asks for missing answers.

// reviewLenders advances the back-offs of a job. All jobs have their workers by now.
func (r *reconciler) reviewLenders(c *claim) {
	for _, l := range r.lenders {
		b, recorded := r.v.Backoffs[c.Id][l.key]
		if l.Max == nil || !recorded && !r.mayBeRefused(c) || !r.matchesLender(c, l) {
			continue
		}
		seen, untried := r.collectVerdicts(c, l, &b)
		isSuspect := !b.isOpen() || b.refusals+seen.refusals > 0
		if isSuspect && !c.makesSteps() && c.couldUseMore() {
			seen.trying = r.askForTrials(c, untried, seen.trying)
		}
		b.advancePhase(r.now, r.v.Since, l.limit(), seen)
		if b.pauses+len(b.verdicts) == 0 {
			continue
		}
		if r.out.Backoffs[c.Id] == nil {
			r.out.Backoffs[c.Id] = map[string]backoff{}
		}
		r.out.Backoffs[c.Id][l.key] = b
	}
}

// makesSteps reports whether a job has a gang that has made a step, and has not ended.
func (c *claim) makesSteps() bool { return !c.isQueued() && !c.hasEnded() && c.madeStep }

// couldUseMore reports whether a job lacks workers, and its queue has room for them.
func (c *claim) couldUseMore() bool {
	size := c.minSize()
	if c.makesSteps() {
		size = c.countMembers() + 1
	}
	return size <= c.maxSize() && c.share.size-c.size+size <= c.share.limit && !c.hasWish()
}

// mayBeRefused spares most jobs a look at each borrowed worker.
func (k *cluster) mayBeRefused(c *claim) bool {
	if len(c.excluded) > 0 {
		return true
	}
	return c.couldUseMore() && slices.ContainsFunc(c.zone.pools, func(p *pool) bool {
		return p.left > 0 && p.device == c.Demand.Device && k.findMismatch(c, p) != ""
	})
}

// findMismatch returns why the workers of a pool are never asked to train a job, or an empty text.
func (k *cluster) findMismatch(c *claim, p *pool) string {
	if !k.matchesClass(c, p.class) && !k.mayMoveTo(c, p.class) {
		return history.OtherClass(p.class, c.kind.class)
	}
	return c.findObstacle(p.ability)
}

// collectVerdicts replaces b.verdicts by the present answers of a lender's workers. It also returns
// the workers that nobody has asked yet.
func (r *reconciler) collectVerdicts(c *claim, l lender, b *backoff) (seen evidence, untried []offer) {
	before := b.verdicts
	b.verdicts = map[string]verdict{}
	for _, o := range r.listLent(l) {
		v, answered := before[o.id]
		gang := r.claimAt[r.v.State.GangOf(o.id).GetSubmittedIndex()]
		staying := r.isStaying(o.id)
		why := r.readRefusal(c, o, b)
		switch {
		case gang != nil && gang != c:
			v.useful = v.useful || gang.makesSteps()
		case gang == c && staying && c.makesSteps():
			seen.trains = true
			v = verdict{at: r.now}
		case why != "" && !v.refuses:
			seen.refusals++
			v = verdict{refuses: true, at: r.now, late: b.pauses > 0}
			b.last = history.Refusal{Worker: o.id, Why: why}
			b.outage = b.outage || c.excluded[o.id].OwnFault
		case why != "" || !staying || answered && !v.refuses:
		case r.hasAccepted(c, o):
			seen.accepted = true
			v = verdict{at: r.now}
		case r.isTrying(c, o.id):
			seen.trying = true
			v = verdict{} // a worker that was restarted answers anew
		default:
			untried = append(untried, o)
		}
		if staying {
			seen.running++
		}
		if !v.at.IsZero() {
			b.verdicts[o.id] = v
			seen.trusted = seen.trusted || r.isTrustedVerdict(o.id, v)
		}
	}
	return seen, untried
}

// isTrustedVerdict reports whether a worker has accepted a job lately, and is still there.
func (k *cluster) isTrustedVerdict(id string, v verdict) bool {
	return !v.refuses && k.now.Sub(v.at) < acceptanceLife && k.isStaying(id)
}

// readRefusal returns why a borrowed worker cannot train a job, or an empty text.
func (r *reconciler) readRefusal(c *claim, o offer, b *backoff) string {
	known := r.v.Workers[o.id]
	switch {
	case c.excluded[o.id].Unable != "":
		return c.excluded[o.id].Unable
	case !b.isOpen() && known.Asked == c.Id && !known.Attached && !known.Draining:
		return history.HowDetached
	case r.isStaying(o.id) && r.to[o.id] == nil && c.couldUseMore():
		return r.findMismatch(c, o.pool)
	}
	return ""
}

// hasAccepted reports whether a worker has prepared a job, or waits in its gang for more members.
func (k *cluster) hasAccepted(c *claim, o offer) bool {
	if !k.matchesClass(c, o.class) {
		return k.mayMoveTo(c, o.class) // it can prepare the job only after the move
	}
	return k.v.Workers[o.id].Accepted == c.Id || c.hasEnded() && slices.Contains(c.gang.survivors, o.id)
}

func (r *reconciler) isTrying(c *claim, id string) bool {
	known := r.v.Workers[id]
	loads := known.Holding.Job == c.Id && !known.Holding.Left
	return loads || known.Asked == c.Id || r.to[id] == c || r.out.Prepares[id].Job == c.Id
}

// askForTrials has the workers that no job needs prepare a job, however few they are. trying says
// whether another worker does so already, and the result whether any does now.
func (r *reconciler) askForTrials(c *claim, untried []offer, trying bool) bool {
	oneAtATime := state.WaitsForPin(c.Job) || state.AwaitsStart(c.Job)
	for _, o := range untried {
		if trying && oneAtATime {
			break
		}
		known := r.v.Workers[o.id]
		isBusy := r.to[o.id] != nil || known.Asked != "" || r.out.Prepares[o.id].Job != ""
		isFree := r.v.State.GangOf(o.id) == nil && isIdle(r.v.State.Worker(o.id), &known)
		if isBusy || !isFree || r.holdsUnstored(known.Holding) || r.accessOf(c, o.pool) != usable {
			continue
		}
		// The worker opens as many shards as a member of the smallest gang would.
		shards := make([]int32, max(1, int(c.Demand.Shards)/c.minSize()))
		for i := range shards {
			shards[i] = int32(i)
		}
		r.out.Prepares[o.id] = Preparation{c.Id, shards}
		trying = true
	}
	return trying
}

// listSpent returns the workers that have refused a job which now backs off, and need not stay. The
// first ones to refuse stay for their idle time, since a short outage may pass. That time counts
// from the refusal, because each gang that tries them again restarts their idle clocks.
func (r *reconciler) listSpent() map[string]bool {
	spent := map[string]bool{}
	needed := map[string]bool{} // they fill a machine, so that a trial reaches the next one
	for _, byLender := range r.out.Backoffs {
		for _, b := range byLender {
			for id, v := range b.verdicts {
				switch {
				case b.isOpen() || !v.refuses || v.useful:
				case v.late && b.refusals > 0:
					needed[id] = true
				case v.late || r.now.Sub(v.at) >= r.v.Workers[id].IdleLimit:
					spent[id] = true
				}
			}
		}
	}
	for id := range needed {
		delete(spent, id)
	}
	return spent
}
