package schedule

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// cluster is the view, arranged for one decision.
type cluster struct {
	now    time.Time
	leased time.Time // one lease before now
	v      View
	policy Policy

	claims  []*claim          // by priority, round and age
	claimAt map[uint64]*claim // by submitted_index: those that have had a gang
	shares  []*share
	pools
	// by job: free workers that are ready for it, prepare for it, or hold its state
	knowing   map[string][]offer
	lost      []string             // workers in no gang that have been detached for long
	settling  bool                 // workers of the previous leader may still attach to this leader
	vacancies map[machine]*vacancy // see listVacancies
	looks     int                  // how often the decision looked at a worker, which tests bound
	borrowed  []offer              // free workers with an idle limit
	supply    *pool                // imaginary workers; nil except in CountWanted
	lenders   Lenders              // the recent ones
	lent      map[string][]offer   // see listLent
}

// claim is a job that has workers or wants some.
type claim struct {
	*logpb.Job
	share     *share
	zone      *zone
	kind      kind                 // of the workers that it asks for
	precision string               // see readPrecision
	excluded  map[string]Exclusion // by worker
	paths     *pathRecord
	cutOff    map[string]bool // workers that the network keeps from the job
	steady    int             // members that need no attention
	madeStep  bool            // its newest gang has made a step
	gang      *gang           // nil if the job is queued, or all members are steady
	members   []offer         // see listMembers
	grant

	isRing     bool // see findRing
	isReversed bool // the ring works only against the usual order of ranks
	// CountWanted may set these to override listGroups and maxSize.
	groups  [][]*pool
	ceiling int
}

// share is what a queue has of one kind of device, and what it may have. The default queue has no
// guarantee and no limit.
type share struct {
	guarantee, limit, weight int
	used                     int // workers of its gangs

	// The allocator sets these fields.
	size  int      // workers that its jobs should have
	turns []*claim // its jobs that want more, the next one first
	first *claim   // its first job that waits for workers
	tried int      // of size: in gangs that will probably be refused again
	held  int      // part of the limit that is kept for its waiting jobs
}

// surveyCluster looks at each job and each worker once, and inspects the gangs that are not intact.
func surveyCluster(now time.Time, v View, policy Policy) *cluster {
	k := &cluster{now: now, leased: now.Add(-policy.WorkerLease), v: v, policy: policy, knowing: map[string][]offer{}}
	k.lenders = v.Lenders.listRecent(now)
	k.listClaims()
	k.markExclusions()
	leading := now.Sub(v.Since)
	for w, seat := range v.State.Seats() {
		known, seen := v.Workers[w.Id]
		k.settling = k.settling || !seen && leading <= policy.WorkerLease
		p, present := k.poolOf(w, known.ability()), k.isPresent(&known)
		away := time.Duration(0)
		if !known.Attached {
			away = min(leading, now.Sub(known.DetachedAt))
		}
		if !w.Drained {
			p.wanted++
		}
		if !known.Draining && away < policy.HolderTimeout {
			p.expected++
			if present {
				p.present++
			}
		}
		switch {
		case seat != nil:
			c, h := k.claimAt[seat.Job], &known.Holding
			if present && isSteady(c, w, &known, seat) {
				c.steady++
			}
			c.madeStep = c.madeStep || h.Step > 0 && h.Job == c.Id && c.isAfterFirstStep(h.Generation, h.Step)
		case present && isIdle(w, &known):
			k.addFree(p, w.Id, &known)
		case away >= policy.ForgetWorker:
			k.lost = append(k.lost, w.Id)
		}
	}
	k.groupPools()
	for _, c := range k.claims {
		if state.Live(c.Job) && !c.isIntact() {
			c.gang = k.inspectGang(c)
		}
		c.share.used += c.countMembers()
	}
	return k
}

func (k *cluster) listClaims() {
	jobs := make([]*logpb.Job, 0, k.v.State.JobCount())
	for j := range k.v.State.Jobs() {
		if !state.Ended(j) && j.State != logpb.JobState_JOB_STATE_PAUSED {
			jobs = append(jobs, j)
		}
	}
	slices.SortStableFunc(jobs, compareTurns)
	claims, shares := make([]claim, len(jobs)), map[[2]string]*share{}
	k.claims, k.claimAt = make([]*claim, len(jobs)), make(map[uint64]*claim, min(len(jobs), k.v.State.WorkerCount()/4))
	for i, j := range jobs {
		c, key := &claims[i], [2]string{j.Demand.Queue, j.Demand.Device}
		if c.share = shares[key]; c.share == nil {
			c.share = newShare(k.v.State.Queue(j.Demand.Queue), j.Demand.Device)
			shares[key], k.shares = c.share, append(k.shares, c.share)
		}
		c.Job, c.zone, c.excluded, k.claims[i] = j, k.findZone(j.Demand.Where), k.v.Excluded[j.Id], c
		if !j.Demand.Mixed {
			c.kind = kind{j.Demand.Device, k.v.State.ClassFor(j, j.NumericsClass), k.v.State.IgnoresKernels(j)}
		}
		if len(j.Generations) > 0 {
			done := k.v.Steps[j.Id]
			c.madeStep = c.isAfterFirstStep(done.Generation, done.Step) || c.isAfterFirstStep(j.Mark.GetGeneration(), j.Mark.GetStep())
			k.claimAt[j.SubmittedIndex] = c
		}
		if c.isQueued() && k.mayChangeClass(c) {
			c.kind.class = ""
		}
		c.paths = k.v.Paths.read(j.Id)
		k.findCutOff(c)
	}
}

func newShare(q *logpb.Queue, device string) *share {
	x := &share{weight: int(cmp.Or(q.GetWeight(), 1)), limit: state.MaxWorkers}
	for _, quota := range q.GetQuotas() {
		if quota.Device == device {
			x.guarantee, x.limit = int(quota.Guarantee), cmp.Or(int(quota.Limit), x.limit)
		}
	}
	return x
}

func (k *cluster) addFree(p *pool, id string, known *Worker) {
	if p.free == nil && len(k.byKey) == 1 {
		// A list that grew would allocate five times as much, and the garbage collector delays a
		// decision by what it allocates.
		p.free = make([]string, 0, k.v.State.WorkerCount())
	}
	p.free, p.left = append(p.free, id), p.left+1
	p.allFree = p.free
	if known.IdleLimit > 0 {
		k.borrowed = append(k.borrowed, offer{id, p})
	}
	prepares := cmp.Or(known.Asked, known.Prepared)
	if prepares != "" {
		k.knowing[prepares] = append(k.knowing[prepares], offer{id, p})
	}
	if holds := known.Holding.Job; holds != "" && holds != prepares {
		k.knowing[holds] = append(k.knowing[holds], offer{id, p})
	}
}

// isPresent reports whether the worker is attached and was heard within its lease.
func (k *cluster) isPresent(known *Worker) bool {
	k.looks++
	return known.Attached && !known.Heard.Before(k.leased)
}

// isIdle reports whether the registered process of a worker trains nothing and is not about to end.
func isIdle(w *logpb.Worker, known *Worker) bool {
	return (known.Holding.Job == "" || known.Holding.Left) && !known.Draining && known.Incarnation == w.Incarnation
}

// isReady reports whether a worker has prepared for the job, and has not begun to prepare for
// another.
func (c *claim) isReady(w Worker) bool { return w.Prepared == c.Id && cmp.Or(w.Asked, c.Id) == c.Id }

// isSteady reports whether a member that is present wants to stay, may stay, and has left no
// generation.
func isSteady(c *claim, w *logpb.Worker, known *Worker, seat *state.Seat) bool {
	return !known.Draining && !known.Holding.Left && !c.lacksLabels(w) &&
		w.Incarnation == seat.Incarnation && known.Incarnation == seat.Incarnation
}

func (c *claim) minSize() int { return int(c.Demand.MinWorkers) }

func (c *claim) maxSize() int {
	return cmp.Or(c.ceiling, int(min(c.Demand.MaxWorkers, c.Demand.Shards)))
}

func (c *claim) isQueued() bool { return c.State == logpb.JobState_JOB_STATE_QUEUED }

func (c *claim) hasWish() bool { return c.Wish != logpb.JobAction_JOB_ACTION_UNSPECIFIED }

// isIntact reports whether the job has a gang whose members are all steady, as most gangs are.
func (c *claim) isIntact() bool {
	return !c.isQueued() && c.steady == len(state.Current(c.Job).Members)
}

// hasEnded reports whether the job's generation has ended, so that the next one is due.
func (c *claim) hasEnded() bool { return c.gang != nil && c.gang.ended }

// countMembers returns how many workers the job has now.
func (c *claim) countMembers() int {
	switch {
	case c.isQueued():
		return 0
	case c.hasEnded():
		return len(c.gang.survivors)
	}
	return len(state.Current(c.Job).Members)
}

// lacksLabels reports whether a member cannot stay in the job's gang, because how.where has
// changed. It may still store the state.
func (c *claim) lacksLabels(w *logpb.Worker) bool {
	return c.State == logpb.JobState_JOB_STATE_RUNNING && !c.zone.contains(w)
}

// listMembers returns the members that could go on with the job, by rank.
func (k *cluster) listMembers(c *claim) []offer {
	if c.members != nil || c.isQueued() {
		return c.members
	}
	for rank, m := range state.Current(c.Job).Members {
		if g := c.gang; g == nil || g.members[rank].goesOn {
			c.members = append(c.members, k.offerOf(m.WorkerId))
		}
	}
	return c.members
}

// isAfterFirstStep reports whether a step of a generation shows that the job's gang has made one.
func (c *claim) isAfterFirstStep(generation uint64, step int64) bool {
	g := state.Current(c.Job)
	return g != nil && generation == g.Number && step > g.ResumeStep
}

// hasTrained reports whether any gang of the job has made a step.
func (k *cluster) hasTrained(c *claim) bool {
	return len(c.Checkpoints) > 0 || max(c.Mark.GetStep(), k.v.Steps[c.Id].Step) > c.ResumeStep
}

// restsUntil returns when the gang may give up workers for another job, or take workers back.
func (k *cluster) restsUntil(c *claim) time.Time {
	if ms := state.Current(c.Job).GetResizedMs(); ms > 0 {
		return k.loggedTime(ms).Add(k.policy.RestTime)
	}
	return time.Time{}
}

// loggedTime returns a time of the log. It is not later than the start of this leadership if an
// earlier leader, whose clock is ahead, has written it.
func (k *cluster) loggedTime(ms int64) time.Time {
	if t := time.UnixMilli(ms); !t.After(k.now) {
		return t
	}
	return k.v.Since
}
