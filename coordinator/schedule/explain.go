package schedule

import (
	"cmp"
	"path"
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/coordinator/release"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/numerics"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// This file collects the facts from which package history makes its sentences. It decides nothing.

func (r *reconciler) noteReason(c *claim, why history.Line) {
	r.out.Notes[c.Id], r.out.Waits[c.Id] = why.Text, Wait{why.Cause, why.Worker, why.Job}
}

// noteWaiting notes why a job does not have min workers. atHand is how many of its allocation it
// has.
func (r *reconciler) noteWaiting(c *claim, atHand int) {
	w, d, x := cmp.Or(c.wait, &wait{}), c.Demand, c.share
	s := history.Shortage{Have: max(atHand, w.have), Min: c.minSize(), Device: d.Device, Mixed: d.Mixed, Queue: d.Queue, Now: r.now}
	if c.isQueued() {
		r.places[d.Queue]++
		s.Place = r.places[d.Queue]
	} else {
		s.Late, s.Members = c.gang.listLate(), len(c.gang.members)
	}
	switch {
	case w.behind != nil && (c.isQueued() || w.atLimit):
		s.First = w.behind.Id
	case w.atLimit || c.size >= s.Min && len(c.plan.Leavers) == 0 && x.used+s.Min-c.countMembers() > x.limit:
		s.Used, s.Limit = x.used, x.limit
	default:
		r.describeWorkers(c, &s)
	}
	for _, l := range c.plan.Leavers {
		s.Givers = append(s.Givers, l.Job)
	}
	for _, id := range c.joiners {
		if j := r.v.State.GangOf(id); j != nil && j != c.Job {
			s.Givers = append(s.Givers, j.Id)
		}
	}
	if w.resting != nil {
		s.Resting, s.RestsUntil = w.resting.Id, r.restsUntil(w.resting)
	}
	if w.turn != nil && !w.atLimit {
		s.Ending = w.turn.Id
		s.EndsBy, _ = r.endsBy(w.turn)
	}
	r.noteReason(c, history.WaitsForWorkers(&s))
}

// noteLenders adds to the note of a job that lacks workers why lenders start none.
func (r *reconciler) noteLenders(c *claim) {
	if cause := r.out.Waits[c.Id].Cause; cause != history.CauseTooFewWorkers && cause != history.CauseInLine {
		return
	}
	if capacity, exceeds := r.exceedsCapacity(c, r.lenders); exceeds {
		r.out.Notes[c.Id] = history.WithCapacity(r.out.Notes[c.Id], capacity)
		return
	}
	for _, l := range r.lenders {
		if b := r.out.Backoffs[c.Id][l.key]; !b.isOpen() {
			r.out.Notes[c.Id] = history.WithBackoff(r.out.Notes[c.Id], l.describe(), b.last, r.now, b.nextTrial)
		}
	}
}

// describeWorkers says why the workers with the job's labels and device do not serve it.
func (r *reconciler) describeWorkers(c *claim, s *history.Shortage) {
	s.Labels, s.NoLabels, s.Class = c.zone.text, len(c.zone.pools) == 0, c.kind.class
	s.NewClass, s.MayMove, s.HasMoved = r.findNewClass(c), c.MayMove, c.MovedAfter > 0
	s.Refusal, _, _ = r.findRefusals(c)
	s.Split = r.findSplitClasses(c)
	if broken := r.listBroken(c); len(broken) > 0 {
		s.Path = c.paths.broken[broken[0]]
	}
	for _, p := range c.zone.pools {
		switch {
		case p.present == 0 || p.device != c.Demand.Device:
		case s.Class != "" && r.v.State.ClassFor(c.Job, p.class) != s.Class:
			s.OtherClasses, s.OtherIdle = append(s.OtherClasses, p.class), s.OtherIdle+p.left
			if host := numerics.Host(p.class); host != numerics.Host(s.Class) {
				s.OtherHost = host
			}
			if why := c.findObstacle(p.ability); why != "" && s.NewClass == "" && r.v.State.CanMoveTo(c.Job, p.class) {
				s.Refusal = cmp.Or(s.Refusal, history.Refusal{Worker: p.sample, Why: why})
			}
		case p.sick:
			s.Sick = history.Refusal{Worker: p.sample, Why: r.v.Excluded[AllJobs][p.sample].Unable}
		case p.first != nil && p.first != c && p.left > 0:
			s.Keeper, s.KeeperLabels = p.first.Id, p.first.zone.text
		}
	}
}

// findRefusals returns why the first worker that refuses a job does so, and whether all workers do
// that are present or were a moment ago. own reports whether one of them has a fault of its own.
func (k *cluster) findRefusals(c *claim) (first history.Refusal, all, own bool) {
	if len(c.excluded) == 0 && !c.Demand.Program && release.ReadNeed(c.Demand) == (release.Need{}) && !k.limited {
		return first, false, false
	}
	all = true
	for _, group := range k.listPossibleGroups(c) {
		for _, p := range group {
			x := c.excluded[p.sample]
			if why := c.findObstacle(p.ability); why != "" {
				x = Exclusion{Unable: why}
			}
			if p.expected == 0 && !k.mayBeRebooting(c, p) {
				continue
			}
			all, own = all && x.Unable != "", own || x.OwnFault
			if x.Unable != "" && (first.Worker == "" || p.sample < first.Worker) {
				first = history.Refusal{Worker: p.sample, Why: x.Unable}
			}
		}
	}
	return first, all && first.Worker != "", own
}

// mayBeRebooting reports whether a job has waited through a change of leader, after which the
// workers of a pool have not attached yet. Their machines may take minutes longer to boot than the
// others, so they count until the cluster forgets them. A drained worker stays away after a boot.
func (k *cluster) mayBeRebooting(c *claim, p *pool) bool {
	return p.level == release.Unknown && p.wanted > 0 && !k.loggedTime(c.SubmittedMs).After(k.v.Since)
}

func describeStart(c *claim, g *logpb.Generation, members []string) history.Start {
	s := history.Start{Step: g.ResumeStep, Checkpoint: g.ResumeUrl, Held: len(g.Holders) > 0, Members: members}
	if s.Checkpoint != "" && state.NewestCheckpoint(c.Job) != nil {
		s.Checkpoint = path.Base(s.Checkpoint) // in the job's own store
	}
	return s
}

// describeGifts says which job gets which members.
func describeGifts(c *claim) (causes []history.Line) {
	for rest := c.gives; len(rest) > 0; {
		to, workers := rest[0].to, []string(nil)
		for ; len(rest) > 0 && rest[0].to == to; rest = rest[1:] {
			workers = append(workers, rest[0].worker)
		}
		if slices.Sort(workers); to == nil {
			causes = append(causes, history.MaxLowered(workers)...)
		} else {
			causes = append(causes, history.Preempted(workers, c.Demand.Queue, to.Id, to.Demand.Queue)...)
		}
	}
	return causes
}

// describeRegroup says which members have left, who joins, and where the generation resumes.
func (r *reconciler) describeRegroup(c *claim, next *logpb.Generation) []history.Line {
	causes, g, stays := describeGifts(c), c.gang, map[string]bool{}
	for _, m := range g.members {
		id := m.WorkerId
		switch stays[id] = m.goesOn || !m.dead && r.to[id] == c; {
		case stays[id], m.left && c.cutOff[id], slices.Contains(g.rejected, id):
		case m.late:
			causes = append(causes, history.NotReady(id, r.describeLoss(g, m)))
		case r.wasDrained(c, m):
			causes = append(causes, history.Drained(id))
		case m.draining && m.holding.Culprit != id:
			causes = append(causes, history.LacksLabels(id))
		case c.excluded[id].Unable != "":
			causes = append(causes, history.Unable(id, c.excluded[id].Unable))
		case r.isExcluded(c, id), slices.Contains(g.exchanged, id):
			causes = append(causes, history.Excluded(id))
		default:
			causes = append(causes, history.Lost(id, r.describeLoss(g, m)))
		}
	}
	cutOff := c.listCutOff()
	causes = append(causes, history.CutOff(cutOff, r.describeMachines(cutOff))...)
	if i := slices.IndexFunc(g.members, func(m member) bool { return m.left && !m.holding.Requested }); i >= 0 {
		report := history.Reported(g.members[i].WorkerId, g.members[i].holding.Culprit, g.members[i].holding.How)
		if causes = append(causes, history.JoinFailed(g.rejected, r.describeMachines(g.rejected), report.Text)...); len(causes) == 0 {
			causes = append(causes, report)
		}
		if len(cutOff)+len(g.rejected) == 0 && (c.hasLinkFault(g) || g.members[i].holding.Hung) {
			causes[0].Text += r.describeLinks(g, report.Worker)
		}
	}
	causes = append(causes, r.describeDoubts(c)...)
	var joined, all []string
	for _, m := range next.Members {
		if all = append(all, m.WorkerId); !stays[m.WorkerId] {
			joined = append(joined, m.WorkerId)
		}
	}
	return append(append(causes, history.Joined(joined)...), history.Regrouped(describeStart(c, next, all)))
}

// describeMachines names the machines of workers, which are in the order of ranks.
func (k *cluster) describeMachines(ids []string) (names []string) {
	for _, id := range ids {
		names = append(names, k.findMachine(id).String())
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// describeLinks names the machine of a culprit and its neighbours in the ring, if there are any.
func (k *cluster) describeLinks(g *gang, culprit string) string {
	ring := k.describeMachines(listIDs(g.Generation))
	i, n := slices.Index(ring, k.findMachine(culprit).String()), len(ring)
	if i < 0 || n < 2 {
		return ""
	}
	return history.LinksOf(culprit, ring[i], slices.Compact([]string{ring[(i+n-1)%n], ring[(i+1)%n]}))
}

// describeOwnFault returns why the first member that blames itself has left, such as an outage of
// its data, or an empty text.
func describeOwnFault(g *gang) string {
	for _, m := range g.members {
		if m.left && m.holding.Culprit == m.WorkerId {
			return history.OfWorker(m.WorkerId, m.holding.How)
		}
	}
	return ""
}

// describeDoubts names the members that have left with a state which is given to no one.
func (k *cluster) describeDoubts(c *claim) []history.Line {
	var doubted []string
	for _, m := range c.gang.members {
		if m.left && m.holding.Step >= 0 && !k.isTrusted(c, c.gang.Generation, m.WorkerId) {
			doubted = append(doubted, m.WorkerId)
		}
	}
	return history.Doubted(doubted)
}

// describeFailures says why a job fails whose last gangs have made no step.
func (k *cluster) describeFailures(c *claim, restarts int32) history.Line {
	var killed []string
	var last history.Refusal
	for _, old := range c.Generations[max(0, len(c.Generations)-int(restarts)):] {
		for _, m := range old.Members {
			if w := k.v.State.Worker(m.WorkerId); w != nil && w.Incarnation != m.Incarnation {
				killed = append(killed, m.WorkerId)
			}
		}
	}
	for _, m := range slices.Backward(c.gang.members) {
		if m.gone && !m.draining {
			killed = append(killed, m.WorkerId) // it may not have come back yet
		}
		if m.gone || m.left && !m.holding.Requested {
			last = history.Refusal{Worker: m.WorkerId, Why: k.describeLoss(c.gang, m)}
		}
	}
	return history.FailedByRestarts(restarts, killed, last)
}

// describeLoss says why a member was lost: what other members report, or else what the leader saw.
func (k *cluster) describeLoss(g *gang, lost member) string {
	switch b := g.blames[lost.WorkerId]; {
	case b != nil && b.how != "":
		return b.how
	case lost.why != "":
		return lost.why
	case lost.left:
		return history.HowLeftPrefix + lost.holding.How
	}
	return history.HowNoReport(k.policy.ReportWait)
}
