package schedule

import "slices"

// This file has the rules by which the demand differs for a caller that states its maximum.

// listWithheld returns the jobs that ask a lender for no workers, apart from trials.
func (k *cluster) listWithheld(kind WorkerKind) map[string]bool {
	if kind.Max == nil {
		return nil
	}
	key := kind.Key()
	withheld := map[string]bool{}
	for _, c := range k.claims {
		b := k.v.Backoffs[c.Id][key]
		if _, exceeds := k.exceedsCapacity(c, k.listWillingLenders(c)); exceeds || !b.isOpen() {
			withheld[c.Id] = true
		}
	}
	return withheld
}

// listWillingLenders leaves out the lenders whose workers have refused a job for long.
func (k *cluster) listWillingLenders(c *claim) Lenders {
	if !k.v.Backoffs.Holds(c.Id) {
		return k.lenders
	}
	return slices.DeleteFunc(slices.Clone(k.lenders), func(l lender) bool {
		b := k.v.Backoffs[c.Id][l.key]
		return !b.isOpen() && b.pauses > doublingPauses
	})
}

// countForRefused returns how many workers a lender should run beyond those that jobs have taken:
// new ones for trials, and the ones that have refused a job. The lender subtracts its running
// workers from the demand, so it would otherwise start none beside them.
func (k *cluster) countForRefused(kind WorkerKind, taken map[string]*claim) int {
	key := kind.Key()
	fresh := 0 // jobs share these workers
	answered := map[string]bool{}
	for _, c := range k.claims {
		b, recorded := k.v.Backoffs[c.Id][key]
		if !recorded || !c.couldUseMore() || k.now.Before(b.nextTrial) {
			continue
		}
		if _, exceeds := k.exceedsCapacity(c, k.lenders); exceeds {
			continue
		}
		refusers := 0
		trusted := false
		for id, v := range b.verdicts {
			trusted = trusted || k.isTrustedVerdict(id, v)
			if v.refuses && k.isStaying(id) {
				refusers++
			}
		}
		switch {
		case b.isInTrial(k.now):
			fresh = max(fresh, b.countUntried(kind.limit())-countUnanswered(c, &b, taken))
		case !trusted || refusers == 0:
			continue
		case c.size < c.minSize() || c.retries: // the job is sound, and a bad machine is in its way
			fresh = max(fresh, countWide(kind.limit())-refusers)
		}
		for id := range b.verdicts {
			if taken[id] == nil && k.isStaying(id) {
				answered[id] = true
			}
		}
	}
	return fresh + len(answered)
}

// countUnanswered returns the workers that a job has taken, and whose verdict is still to come.
func countUnanswered(c *claim, b *backoff, taken map[string]*claim) (n int) {
	for id, by := range taken {
		if _, answered := b.verdicts[id]; by.Id == c.Id && !answered {
			n++
		}
	}
	return n
}
