package schedule

import (
	"fmt"
	"slices"
	"time"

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
}

// gang is the current generation of a live job.
type gang struct {
	*logpb.Generation
	members   []member
	left      int
	gone      int
	fault     bool              // a member left because of a fault
	firstLeft time.Time         // when the first member left
	blames    map[string]*blame // by the worker that is blamed
}

// blame is what members that have left report of a worker.
type blame struct {
	votes int     // of other members that left because of a fault
	how   string  // the first reason that was given
	hang  *member // the first member that reports a hang
}

// inspectGang returns the gang of a live job. It looks at the members once in a decision.
func (s *scheduler) inspectGang(j *logpb.Job) gang {
	g, known := s.gangs[j.Id]
	if !known {
		g = s.inspectMembers(j)
		s.gangs[j.Id] = g
	}
	return g
}

// isSteady reports whether a member needs no attention: its process is present, wants to stay, and
// has left no generation.
func (s *scheduler) isSteady(w *logpb.Worker, known *Worker, seat *state.Seat, present bool) bool {
	z := s.zoneOfJob[seat.Job]
	return present && !known.Draining && !known.Holding.Left && (z == nil || z.contains(w)) &&
		w.Incarnation == seat.Incarnation && known.Incarnation == seat.Incarnation
}

// isIntact reports whether all members of a live job's gang are steady. inspectGang would find
// nothing in such a gang, and most gangs of a large cluster are intact.
func (s *scheduler) isIntact(j *logpb.Job) bool {
	return s.steady[j.SubmittedIndex] == len(state.Current(j).Members)
}

// listStaying returns the members of a live job's gang that neither are gone nor drain, by rank.
// whole is false if the gang has lost a member or has had a fault.
func (s *scheduler) listStaying(j *logpb.Job) (ids []string, whole bool) {
	members := state.Current(j).Members
	ids = make([]string, 0, len(members))
	if s.isIntact(j) {
		for _, m := range members {
			ids = append(ids, m.WorkerId)
		}
		return ids, true
	}
	g := s.inspectGang(j)
	for _, m := range g.members {
		if !m.gone && !m.draining {
			ids = append(ids, m.WorkerId)
		}
	}
	return ids, !g.fault && g.gone == 0
}

func (s *scheduler) inspectMembers(j *logpb.Job) gang {
	g := gang{Generation: state.Current(j), blames: map[string]*blame{}}
	g.members = make([]member, 0, len(g.Generation.Members))
	for _, m := range g.Generation.Members {
		g.members = append(g.members, s.inspectMember(j, m))
	}
	for i := range g.members {
		g.addReport(&g.members[i])
	}
	for i := range g.members {
		m := &g.members[i]
		if b := g.blames[m.WorkerId]; b != nil && b.hang != nil && !m.left && !m.gone {
			m.gone, m.goneSince, m.why = true, b.hang.holding.LeftAt, b.hang.holding.How
		}
		switch {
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
	return g
}

// inspectMember finds out whether a member is present, has left or is gone. An ended stream counts
// at once, silence counts after a lease. Neither ends a generation: the ring may still work without
// the leader. A generation ends only when a member leaves or when all members are gone. For members
// that are lost before the ring exists see regroupIfLostEarly.
func (s *scheduler) inspectMember(j *logpb.Job, lm *logpb.Member) member {
	s.looks++
	m := member{Member: lm}
	w, known := s.v.Workers[lm.WorkerId]
	registered := s.v.State.Worker(lm.WorkerId)
	switch {
	case registered.GetIncarnation() != lm.Incarnation, known && w.Incarnation != lm.Incarnation:
		m.gone, m.dead, m.why = true, true, "its process was restarted"
	case !known:
		if m.gone = s.now.Sub(s.v.Since) > s.policy.WorkerLease; m.gone {
			m.goneSince, m.why = s.v.Since, "it did not come back to the new leader"
		}
	case !w.Attached && w.Draining && w.Holding.Left:
		// the process ended as announced
		m.gone, m.dead, m.draining, m.why = true, true, true, "drained"
		if w.Holding.Culprit == lm.WorkerId { // because its device has failed
			m.draining, m.why = false, w.Holding.How
		}
	case !w.Attached:
		m.gone, m.goneSince, m.why = true, w.DetachedAt, "its connection to the leader ended"
	case s.isSilent(w.Heard):
		m.gone, m.goneSince, m.why = true, w.Heard, fmt.Sprintf("not heard for %v", s.policy.WorkerLease)
	default:
		m.holding, m.draining = w.Holding, w.Draining || s.lacksLabels(j, registered)
		m.left = w.Holding.Job == j.Id && w.Holding.Generation == state.Current(j).Number && w.Holding.Left
	}
	return m
}

// isSilent reports whether the lease of a worker that was last heard at this time has ended.
func (s *scheduler) isSilent(heard time.Time) bool { return heard.Before(s.leased) }

// addReport adds what a member that has left reports of another worker.
func (g *gang) addReport(m *member) {
	h := m.holding
	if !m.left || h.Culprit == "" {
		return
	}
	b := g.blames[h.Culprit]
	if b == nil {
		b = &blame{}
		g.blames[h.Culprit] = b
	}
	if !h.Requested && h.Culprit != m.WorkerId {
		b.votes++
	}
	if b.how == "" {
		b.how = h.How
	}
	if b.hang == nil && h.Hung {
		b.hang = m
	}
}

// findCulprits returns the workers that caused the end of the gang: the one that others blame, and,
// if the gang has made no step, the members that blame themselves or whose processes have ended.
func (g *gang) findCulprits(failed bool) (found []Culprit) {
	blamed := g.mostBlamed()
	for _, m := range g.members {
		own := m.dead && !m.draining || m.left && m.holding.Culprit == m.WorkerId
		if g.fault && m.WorkerId == blamed || failed && own {
			c := Culprit{Worker: m.WorkerId, Early: failed}
			if m.left && m.holding.Culprit != m.WorkerId {
				c.Accuses = m.holding.Culprit
			}
			found = append(found, c)
		}
	}
	return found
}

// mostBlamed returns the member that most other members blame, of several the last by rank, or an
// empty string.
func (g *gang) mostBlamed() string {
	worst, most := "", 1
	for _, m := range g.members {
		if b := g.blames[m.WorkerId]; b != nil && b.votes >= most {
			worst, most = m.WorkerId, b.votes
		}
	}
	return worst
}

// holdsUsableState reports whether a worker holds a state of this job from which the next
// generation may resume. Only members of the job's gangs can hold such a state, so reports of other
// workers do not count. The bits of a job do not depend on its gangs, unless the job allows mixed
// classes. For these jobs a state does not count if the job has gone back to a checkpoint since, or
// if the state is newer than the step at which the next generation resumed.
func holdsUsableState(j *logpb.Job, worker string, h Holding) bool {
	current := state.Current(j)
	if h.Job != j.Id || h.Step < 0 || !h.Left || current == nil || h.Generation > current.Number {
		return false
	}
	if last := state.LastStep(j.Demand); last > 0 && h.Step > last {
		return false
	}
	for _, g := range slices.Backward(j.Generations) {
		if g.Number == h.Generation {
			return state.RankIn(g, worker) >= 0
		}
		// g is newer than the state. The state counts only if g resumed from a holder at this step
		// or a later one.
		if len(g.Holders) == 0 || g.ResumeStep < h.Step {
			return false
		}
	}
	return false // the generation is too old to be remembered
}
