package schedule

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// member is one member of a live gang, as the leader sees the member now.
type member struct {
	*logpb.Member
	holding   Holding
	left      bool      // the member has left this generation and is connected
	gone      bool      // the member is not connected, or other members report that it hangs
	dead      bool      // the process has ended, so its state is lost
	goneSince time.Time // set if gone and not dead
	why       string    // set if gone
	draining  bool      // the member leaves the gang; also if it lacks the labels of how.where
	late      bool      // the member still opens the data, although the gang has ended
	goesOn    bool      // the member could be in the next generation
}

// gang is the current generation of a live job.
type gang struct {
	*logpb.Generation
	members   []member
	left      int
	gone      int
	absent    int               // of gone: members that the leader itself does not hear
	fault     bool              // a member left because of a fault
	firstLeft time.Time         // when the first member left
	blames    map[string]*blame // by the worker that is blamed

	// All members are gone, or some have left and the others have had their time to report. The
	// other fields are set only then.
	ended     bool
	survivors []string // members that go on
	idle      []offer  // other workers in its seats, such as new processes of members
	rejected  []string // newcomers whose join has failed
	exchanged []string // the member that an idle worker replaces, if any (unreachable.go)
	stranded  []string // of idle: workers that are of no use to the job
}

// blame is what members that have left report of a worker.
type blame struct {
	votes int     // of other members that left because of a fault
	how   string  // the first reason that was given
	hang  *member // the first member that reports a hang
}

func (k *cluster) inspectGang(c *claim) *gang {
	g := &gang{Generation: state.Current(c.Job), blames: map[string]*blame{}}
	g.members = make([]member, len(g.Members))
	for i, m := range g.Members {
		g.members[i] = k.inspectMember(c, m)
		g.addReport(&g.members[i])
	}
	for i := range g.members {
		m := &g.members[i]
		if m.gone {
			g.absent++
		}
		if b := g.blames[m.WorkerId]; b != nil && b.hang != nil && !m.left && !m.gone {
			m.gone, m.goneSince, m.why = true, b.hang.holding.LeftAt, b.hang.holding.How
		}
		switch m.goesOn = !m.gone && !m.draining; {
		case m.left:
			g.left++
			g.fault = g.fault || !m.holding.Requested
			if g.firstLeft.IsZero() || m.holding.LeftAt.Before(g.firstLeft) {
				g.firstLeft = m.holding.LeftAt
			}
		case m.gone:
			g.gone++
		}
	}
	// A member that has not found this leader yet has had no chance to report.
	awaited := slices.ContainsFunc(g.members, func(m member) bool { _, known := k.v.Workers[m.WorkerId]; return !known && !m.gone })
	g.ended = g.left+g.gone == len(g.members) || g.left > 0 && !awaited && k.now.Sub(g.firstLeft) >= k.policy.ReportWait
	if g.ended {
		k.findSurvivors(c, g)
	}
	return g
}

// inspectMember finds out whether a member is present, has left or is gone. An ended stream counts
// at once, silence counts after a lease. Neither ends a generation: the ring may still work without
// the leader.
func (k *cluster) inspectMember(c *claim, lm *logpb.Member) member {
	m := member{Member: lm}
	w, known := k.v.Workers[lm.WorkerId]
	registered := k.v.State.Worker(lm.WorkerId)
	switch {
	case registered.GetIncarnation() != lm.Incarnation, known && w.Incarnation != lm.Incarnation:
		m.gone, m.dead, m.why = true, true, history.HowRestarted
	case !known && isDrainedAway(state.Current(c.Job), lm.WorkerId): // under an earlier leader
		m.gone, m.dead, m.draining, m.why = true, true, true, history.HowDrained
	case !known:
		if m.gone = k.now.Sub(k.v.Since) > k.policy.WorkerLease; m.gone {
			m.goneSince, m.why = k.v.Since, history.HowNotBack
		}
	case !w.Attached && w.Draining && w.Holding.Left:
		// the process ended as announced
		m.gone, m.dead, m.draining, m.why = true, true, true, history.HowDrained
		if w.Holding.Culprit == lm.WorkerId { // because its device has failed
			m.draining, m.why = false, w.Holding.How
		}
	case !w.Attached:
		m.gone, m.goneSince, m.why = true, w.DetachedAt, history.HowDetached
	case !k.isPresent(&w):
		m.gone, m.goneSince, m.why = true, w.Heard, history.HowSilent(k.policy.WorkerLease)
	default:
		m.holding, m.draining = w.Holding, w.Draining || c.lacksLabels(registered)
		m.left = w.Holding.Job == c.Id && w.Holding.Generation == state.Current(c.Job).Number && w.Holding.Left
	}
	return m
}

// addReport adds what a member that has left reports of another worker.
func (g *gang) addReport(m *member) {
	h := m.holding
	if !m.left || h.Culprit == "" {
		return
	}
	b := cmp.Or(g.blames[h.Culprit], &blame{})
	g.blames[h.Culprit], b.how = b, cmp.Or(b.how, h.How)
	if !h.Requested && h.Culprit != m.WorkerId {
		b.votes++
	}
	if b.hang == nil && h.Hung {
		b.hang = m
	}
}

// findSurvivors sorts the members of a gang that has ended. Those that cannot train the job do not
// go on. Nor do other excluded ones, unless the gang would become too small or lose its newest
// state.
func (k *cluster) findSurvivors(c *claim, g *gang) {
	var able, trusted []string
	for _, m := range g.members {
		refuses := c.excluded[m.WorkerId].Unable != "" && (m.holding.Culprit == m.WorkerId || k.isExcluded(c, m.WorkerId))
		if m.left && !m.draining && !refuses && !c.cutOff[m.WorkerId] {
			if able = append(able, m.WorkerId); !k.isExcluded(c, m.WorkerId) {
				trusted = append(trusted, m.WorkerId)
			}
		}
	}
	if g.survivors = trusted; len(trusted) < c.minSize() || k.newestStep(c, trusted) != k.newestStep(c, able) {
		g.survivors = able
	}
	k.rejectNewcomers(c, g)
	rest, early := g.survivors, !c.madeStep
	for i := range g.members {
		m := &g.members[i]
		if m.goesOn = len(rest) > 0 && rest[0] == m.WorkerId; m.goesOn {
			rest = rest[1:]
			continue
		}
		m.late = early && m.holding.Job == c.Id && m.holding.Generation == g.Number && !m.left && !m.gone
		if w, known := k.v.State.Worker(m.WorkerId), k.v.Workers[m.WorkerId]; w == nil || !k.isPresent(&known) || !isIdle(w, &known) {
			continue
		}
		// Workers that stay out for a while after faults are not stranded, so that the job keeps
		// the count of its failures, and fails if it kills workers.
		o := k.offerOf(m.WorkerId)
		returns := k.isExcluded(c, o.id) && c.excluded[o.id].Unable == ""
		if g.idle = append(g.idle, o); !returns && (c.findGroup(o.pool) == nil || k.accessOf(c, o.pool) == barred) {
			g.stranded = append(g.stranded, o.id)
		}
	}
}

// listIdle returns the workers that only this job can use until its gang has been replaced.
func (c *claim) listIdle() []offer {
	if c.gang == nil {
		return nil
	}
	return c.gang.idle
}

func (g *gang) listLate() (ids []string) {
	for _, m := range g.members {
		if m.late {
			ids = append(ids, m.WorkerId)
		}
	}
	return ids
}

// awaitsMembers reports whether a gang with too few members may go on with its own, or need not go
// on. It then takes no members of other gangs.
func (k *cluster) awaitsMembers(c *claim) bool {
	return c.gang != nil && (c.hasWish() || c.size+len(c.gang.listLate()) >= c.minSize() || c.size == 0 && len(k.holdersMayReturn(c)) > 0)
}

// holdersMayReturn returns unreachable members that may still hold a state which counts, and whose
// holder timeout has not passed.
func (k *cluster) holdersMayReturn(c *claim) (whom []string) {
	if state.IsDisputed(c.Job, c.gang.Generation) {
		return nil
	}
	for rank, m := range c.gang.members {
		if h, left := k.holdingAfter(c, c.gang.Generation, m.Member); left && h.Step < 0 || slices.Contains(c.gang.Doubted, int32(rank)) {
			continue
		}
		since := m.goneSince
		if !m.gone {
			since = c.gang.firstLeft // the member is connected and has not reported yet
		}
		if !m.dead && !m.left && k.now.Before(since.Add(k.holderTimeout(c))) {
			whom = append(whom, m.WorkerId)
		}
	}
	return whom
}

// holderTimeout returns the timeout of the job, or else of the policy.
func (k *cluster) holderTimeout(c *claim) time.Duration {
	return cmp.Or(time.Duration(c.Demand.HolderMs)*time.Millisecond, k.policy.HolderTimeout)
}

func (k *cluster) isExcluded(c *claim, id string) bool { return k.now.Before(c.excluded[id].Until) }
