package schedule

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// replaceGang ends the job of a gang that has ended, or creates its next generation.
func (r *reconciler) replaceGang(c *claim) {
	if r.doubtDifferences(c) {
		return // the next decision knows the doubts
	}
	g := c.gang
	failed, restarts := (g.fault || g.gone > 0) && !c.madeStep, int32(0)
	if failed {
		restarts = r.countRestarts(c)
	}
	staying := slices.DeleteFunc(slices.Clone(g.survivors), func(id string) bool { _, moved := r.to[id]; return moved })
	joiners, complete := r.listAtHand(c)
	if len(staying) >= c.minSize() { // it does not wait for workers that still have to prepare
		joiners, complete = slices.DeleteFunc(joiners, func(id string) bool { return !c.isReady(r.v.Workers[id]) }), true
	}
	slices.Sort(joiners)
	members, pause := slices.Concat(staying, joiners), c.Wish == logpb.JobAction_JOB_ACTION_PAUSE
	holdsSteps := pause && r.newestStep(c, slices.Concat(r.listDraining(c), c.listCutOff(), g.survivors)) > c.storedStep()
	switch {
	case c.Wish == logpb.JobAction_JOB_ACTION_CANCEL:
		r.cancelGang(c)
	case r.isUnstored(c) && r.keepStateOnOne(c):
	case pause && !holdsSteps && (g.left == 0 || !g.fault || len(r.holdersMayReturn(c)) == 0):
		r.pauseUnstored(c)
	case c.Demand.MaxRestarts > 0 && restarts >= c.Demand.MaxRestarts:
		r.failJob(c, r.describeFailures(c, restarts))
	case r.storeDrainingState(c, slices.Concat(g.survivors, joiners)):
	case r.storeCutOffState(c, slices.Concat(g.survivors, joiners)):
	case c.ends:
		r.yieldGang(c)
	case holdsSteps:
		newest, holders := r.findHolders(c, slices.Concat(g.survivors, c.listCutOff()))
		r.retryStoring(c, newest, holders, func(on []string) history.Line { return history.StoringForPause(newest, on) })
	case c.retries && !pause && r.requeueForOtherClass(c):
	case len(members) >= c.minSize() && complete:
		r.resumeGang(c, members, failed, restarts)
	case pause:
		r.pauseUnstored(c)
	case r.endIfUnable(c):
	case r.requeueForOtherClass(c):
	case len(g.stranded) > 0 && (len(staying) == 0 || !r.hasTrained(c) && !c.madeStep && c.size < c.minSize() && !r.awaitsMembers(c)):
		// It keeps no state, so it need not keep its seats.
		refusal, _, _ := r.findRefusals(c)
		r.finishJob(c, logpb.JobState_JOB_STATE_QUEUED, history.QueuedStranded(slices.Concat(g.stranded, staying), refusal))
	default:
		r.noteWaiting(c, len(members))
	}
}

// cancelGang ends a job that is cancelled. Members that hold later steps than the store get one
// attempt to store them, unless the gang has just spent its time on that.
func (r *reconciler) cancelGang(c *claim) {
	_, isUnstored := r.v.Unstored[c.Id]
	newest, holders := r.findHolders(c, slices.Concat(r.listDraining(c), c.gang.survivors))
	hasTried := c.gang.StoreOnly || isUnstored || c.State == logpb.JobState_JOB_STATE_FINISHING
	if newest > c.storedStep() && !hasTried {
		holders = r.chooseStorers(c, holders)
		r.storeState(c, holders, history.StoringForCancel(newest, holders))
		return
	}
	r.finishJob(c, logpb.JobState_JOB_STATE_CANCELLED, history.Cancelled(c.storedStep()))
}

// resumeGang creates the next generation, at the highest step that one of its members holds.
func (r *reconciler) resumeGang(c *claim, members []string, failed bool, restarts int32) {
	g, next := c.gang, r.newGeneration(c, members)
	newcomers := slices.DeleteFunc(slices.Clone(members), func(id string) bool { return slices.Contains(g.survivors, id) })
	if r.askToBuild(c, next, newcomers) || r.askAfterRefusals(c, next, newcomers) || state.AwaitsFork(c.Job) && r.askOtherVersions(c, next, newcomers) {
		return
	}
	if !r.provePaths(c, members) {
		r.noteReason(c, history.WaitsForProbes())
		return
	}
	next.Restarts = restarts
	gives := slices.ContainsFunc(c.gives, func(g gift) bool { return g.to != nil })
	if gives || next.ResizedMs > 0 && len(members) > len(g.survivors) && !g.fault && g.gone == 0 {
		next.ResizedMs = r.now.UnixMilli()
	}
	if whom := r.holdersMayReturn(c); !r.resumeFromHolders(c, next) && len(whom) > 0 {
		r.noteReason(c, history.WaitsForHolders(r.holderTimeout(c), whom))
		return
	}
	if len(next.Holders) == 0 {
		resumeFromStore(c, next)
	}
	longest := longestPause
	if g.gone == 0 {
		longest = longestLinkPause
	}
	if pause, over := r.failurePause(c, next.ResumeStep, longest); !over {
		r.noteReason(c, history.WaitsAfterFailures(pause, cmp.Or(loopbackWarning(next), describeOwnFault(g))))
		return
	}
	switch {
	case len(g.rejected) > 0:
		r.out.FailedJoins[c.Id] = FailedJoin{g.rejected, g.firstLeft.Sub(r.loggedTime(g.CreatedMs))}
	case len(g.exchanged) > 0:
		r.out.Blamed[c.Id] = []Culprit{{Worker: g.exchanged[0], Early: true}}
	case len(c.listCutOff()) == 0: // otherwise the probes have found the cause
		r.out.Blamed[c.Id] = slices.DeleteFunc(g.findCulprits(failed), func(x Culprit) bool { return c.excluded[x.Worker].Unable != "" })
	}
	r.createGeneration(c, next, r.describeRegroup(c, next)...)
}

// endIfUnable ends a job that all workers refuse, apart from those that have been away for a while,
// and reports whether it did. A new job fails, because its data or store is probably wrong. A job
// that has trained is queued again: its data and store were there, and may come back. The same
// holds if a worker itself has a fault.
func (r *reconciler) endIfUnable(c *claim) bool {
	refusal, all, own := r.findRefusals(c)
	own = own || r.v.Backoffs.recallsOutage(c.Id) // a lone trial may have met a bad machine
	switch {
	case !all || r.settling || c.countMembers() > 0:
		return false
	case !own && !r.hasTrained(c):
		r.failJob(c, history.FailedUnable(refusal))
	case c.isQueued():
		return false
	default:
		r.finishJob(c, logpb.JobState_JOB_STATE_QUEUED, history.QueuedUnable(refusal))
	}
	return true
}

// storedStep returns the step at which a job would resume without its workers.
func (c *claim) storedStep() int64 { return max(c.ResumeStep, state.NewestCheckpoint(c.Job).GetStep()) }

// storeState creates a generation of workers that only stores the newest state that they hold.
func (r *reconciler) storeState(c *claim, holders []string, why history.Line) *logpb.Generation {
	next := r.newGeneration(c, holders)
	r.resumeFromHolders(c, next)
	next.StoreOnly, next.Restarts = true, c.gang.Restarts
	r.createGeneration(c, next, why)
	return next
}

// chooseStorers returns the holders that store their state together. If the network may have ended
// their gang, they are those of one machine: a draining worker has no time for probes.
func (r *reconciler) chooseStorers(c *claim, holders []string) []string {
	if g := c.gang; g.fault && g.absent == 0 && len(g.blames) > 0 || len(c.listCutOff()) > 0 {
		first := r.findMachine(holders[0])
		holders = slices.DeleteFunc(holders, func(id string) bool { return r.findMachine(id) != first })
	}
	return holders[:min(len(holders), c.maxSize())]
}

// storeCutOffState lets members that are cut off store their state, and reports whether it did.
// That is needless if the others, which go on with the job, have that state, or if the fault has
// interrupted the gang's last step for its survivors.
func (r *reconciler) storeCutOffState(c *claim, others []string) bool {
	newest, holders := r.findHolders(c, slices.Concat(c.listCutOff(), c.gang.exchanged))
	if newest <= c.storedStep() || newest <= max(r.newestStep(c, others), r.newestStep(c, c.gang.survivors)+1) {
		return false
	}
	r.retryStoring(c, newest, holders, func(on []string) history.Line { return history.StoringCutOff(newest, on) })
	return true
}

// yieldGang lets a gang whose workers go to other jobs store its state. If there is nothing to
// store, the job is queued at once.
func (r *reconciler) yieldGang(c *claim) {
	var given []string
	for _, g := range c.gives {
		given = append(given, g.worker)
	}
	slices.Sort(given)
	taker, stalled := c.findTaker().Id, c.countMembers() < c.minSize()
	newest, holders := r.findHolders(c, c.gang.survivors)
	if newest <= c.storedStep() {
		r.finishJob(c, logpb.JobState_JOB_STATE_QUEUED, history.QueuedForTaker(taker, given, stalled))
		return
	}
	next := r.storeState(c, r.chooseStorers(c, holders), history.StoringForTaker(taker, given, stalled))
	if next.YieldsTo = taker; !stalled {
		next.ResizedMs = r.now.UnixMilli()
	}
}

// findTaker returns the job for which a gang ends: the last one that takes members. If the gang's
// job does not allow a pause, a job with a guarantee is the reason, and others get only spare
// members.
func (c *claim) findTaker() *claim {
	for _, g := range slices.Backward(c.gives) {
		if !c.Demand.Pausable && g.to != nil && g.to.share != c.share && g.to.share.guarantee > 0 {
			return g.to
		}
	}
	return c.gives[len(c.gives)-1].to
}

// storeDrainingState keeps the newest state of a gang that has ended if only draining members hold
// the state: these form a generation that stores it. Otherwise the draining members may end, and
// storeDrainingState returns false. others are the workers that can go on with the job.
func (r *reconciler) storeDrainingState(c *claim, others []string) bool {
	draining := r.listDraining(c)
	newest, holders := r.findHolders(c, slices.Concat(draining, others))
	if newest <= c.storedStep() || slices.ContainsFunc(holders, func(id string) bool { return slices.Contains(others, id) }) {
		for _, id := range draining {
			r.out.Dismissed[id] = true
		}
		return false
	}
	r.retryStoring(c, newest, holders, func(on []string) history.Line {
		return history.StoringOnLeavers(newest, on, r.v.Workers[on[0]].Draining)
	})
	return true
}

// listDraining returns the members that have left a gang, and wait until they may end.
func (r *reconciler) listDraining(c *claim) (draining []string) {
	for _, m := range c.gang.members {
		if m.left && m.draining && !r.v.Workers[m.WorkerId].Dismissed {
			draining = append(draining, m.WorkerId)
		}
	}
	return draining
}

// retryStoring is storeState, after a pause if the gang that has ended has failed to store. The
// first attempt never waits: a draining worker ends within seconds.
func (r *reconciler) retryStoring(c *claim, step int64, holders []string, why func(on []string) history.Line) {
	if pause, over := r.failurePause(c, step, longestPause); c.gang.StoreOnly && !over {
		r.noteReason(c, history.WaitsForStore(pause))
		return
	}
	holders = r.chooseStorers(c, holders)
	r.storeState(c, holders, why(holders))
}

// isUnstored reports whether a job has nothing left to compute, and the store has not taken its
// state for long. One worker then waits with the state, and the other members are free for other
// jobs.
func (k *cluster) isUnstored(c *claim) bool {
	since, unstored := k.v.Unstored[c.Id]
	idle := c.State == logpb.JobState_JOB_STATE_FINISHING || c.Wish == logpb.JobAction_JOB_ACTION_PAUSE
	return unstored && idle && c.Wish != logpb.JobAction_JOB_ACTION_CANCEL && k.now.Sub(since) >= k.policy.YieldDelay
}

// keepStateOnOne forms a generation of one member, which only stores the state. It returns false if
// no member holds a state that is newer than the newest checkpoint.
func (r *reconciler) keepStateOnOne(c *claim) bool {
	var staying []string
	for _, m := range c.gang.members {
		if m.left && !m.draining {
			staying = append(staying, m.WorkerId)
		}
	}
	newest, holders := r.findHolders(c, staying)
	if newest <= c.storedStep() {
		return false
	}
	r.storeState(c, holders[:1], history.StoringOnKeeper(newest, holders[0]))
	return true
}

// pauseUnstored pauses a job whose gang has ended without the checkpoint of the pause.
func (r *reconciler) pauseUnstored(c *claim) {
	newest := state.NewestCheckpoint(c.Job)
	r.finishJob(c, logpb.JobState_JOB_STATE_PAUSED, history.PausedUnstored(newest.GetStep(), newest != nil, c.WishReason))
}

// Longest pauses between generations that fail. Members that are all present probably cannot reach
// one another. They try more often, because the network may be back at any time.
const (
	longestPause     = time.Minute
	longestLinkPause = 5 * time.Second
)

// countRestarts returns how many gangs in a row have failed. A gang whose members are all present
// counts once in longestPause, so a job survives an outage of the network as long as one that kills
// its workers. A gang that a member refuses counts only for a new job, and only for new refusals.
// Workers that refuse while they prepare are no gang.
func (k *cluster) countRestarts(c *claim) int32 {
	g, since := c.gang, c.gang.CreatedMs
	if g.gone == 0 && slices.ContainsFunc(g.members, func(m member) bool { return c.excluded[m.WorkerId].Unable != "" }) {
		if k.hasTrained(c) {
			return g.Restarts
		}
		return max(g.Restarts, min(g.Restarts+1, int32(len(c.excluded)/len(g.members))))
	}
	for _, old := range slices.Backward(c.Generations) {
		if old.Restarts != g.Restarts {
			break
		}
		since = old.CreatedMs
	}
	if g.gone == 0 && g.Restarts >= 10 && k.now.Before(time.UnixMilli(since).Add(longestPause)) {
		return g.Restarts
	}
	return g.Restarts + 1
}

// carryRestarts is countRestarts for a queued job. A job that kills its workers must fail also if
// it is queued between its gangs.
func (k *cluster) carryRestarts(c *claim) int32 {
	g := state.Current(c.Job)
	if g == nil || c.madeStep || history.OfReason(c.Job).Cause == history.CauseRetried {
		return 0
	}
	// Borrowed workers that have refused the job are dismissed afterwards. It has not killed them.
	reason := history.OfReason(c.Job)
	wasRefused := reason.Cause == history.CauseUnable || reason.Cause == history.CauseTooFewWorkers && reason.Worker != ""
	for _, m := range g.Members {
		w := k.v.State.Worker(m.WorkerId)
		if w.GetIncarnation() != m.Incarnation && (w != nil || !wasRefused) {
			return g.Restarts + 1
		}
	}
	return g.Restarts
}

// failurePause returns how long to wait before the next generation, and whether that time is over.
// Generations that fail at the same step are delayed from the fourth on.
func (k *cluster) failurePause(c *claim, step int64, longest time.Duration) (pause time.Duration, over bool) {
	same := 0
	for _, g := range slices.Backward(c.Generations) {
		if g.ResumeStep != step {
			break
		}
		same++
	}
	if same < 3 {
		return 0, true
	}
	pause = min(100*time.Millisecond<<min(same-3, 10), longest)
	return pause, !k.now.Before(k.loggedTime(c.gang.CreatedMs).Add(pause))
}

// findCulprits returns the workers that caused the end of the gang: the one that most others blame,
// of several the last by rank, and, if the gang has made no step, the members that blame themselves
// or whose processes have ended.
func (g *gang) findCulprits(failed bool) (found []Culprit) {
	blamed, most := "", 1
	for _, m := range g.members {
		if b := g.blames[m.WorkerId]; b != nil && b.votes >= most {
			blamed, most = m.WorkerId, b.votes
		}
	}
	for _, m := range g.members {
		own := m.dead && !m.draining || m.left && m.holding.Culprit == m.WorkerId
		if g.fault && m.WorkerId == blamed || failed && own {
			c := Culprit{Worker: m.WorkerId, Early: failed, Outage: m.left && m.holding.OwnFault}
			if m.left && m.holding.Culprit != m.WorkerId {
				c.Accuses = m.holding.Culprit
			}
			found = append(found, c)
		}
	}
	return found
}
