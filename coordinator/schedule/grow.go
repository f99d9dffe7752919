package schedule

import (
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// growGang asks a steady gang to regroup if idle workers are ready to join. The gang must have made
// a step since it was formed, so that each generation makes progress.
func (s *scheduler) growGang(j *logpb.Job) {
	g := state.Current(j)
	room := s.mostMembers(j) - len(g.Members)
	done := s.v.Steps[j.Id]
	wanted := func(p *pool) bool { return p.device == j.Demand.Device && s.fits(j, p.kind) && s.wouldDelayFirst(j, p) }
	if j.State != logpb.JobState_JOB_STATE_RUNNING || slices.ContainsFunc(s.zoneOf(j).pools, wanted) ||
		s.now.Before(s.restsUntil(j)) {
		return
	}
	if done.Generation != g.Number || done.Step <= g.ResumeStep {
		return
	}
	if room <= 0 {
		s.prepareSpares(j)
		return
	}
	joiners := s.readyWorkers(j, s.knowing[j.Id])
	joiners = joiners[:min(room, len(joiners))]
	due := false
	for _, id := range joiners {
		s.takeWorker(id)
		due = due || s.now.Sub(s.v.Workers[id].AttachedAt) >= s.policy.GrowDelay
	}
	if due {
		s.out.Asks[j.Id] = Ask{g.Number, Regroup, "to be joined by " + joinNames(joiners)}
	}
	if len(joiners) < room { // the joiners do not wait for workers that still have to prepare
		pools := s.poolsFor(j)
		idle := s.pickFree(j, s.countFree(j, pools...), pools...)
		s.prepareWorkers(j, joiners, idle)
		for _, id := range idle {
			s.takeWorker(id)
		}
	}
}

// wouldDelayFirst reports whether the first job in line for a pool might begin later if this gang
// took free workers of the pool. It does not if that job has to wait for the end of this gang
// anyway: it needs more workers than the others are, and may take none from this gang.
func (s *scheduler) wouldDelayFirst(j *logpb.Job, p *pool) bool {
	if p.firstInLine() == "" {
		return false
	}
	first := s.v.State.Job(p.firstInLine())
	if first.Demand.Mixed || first.Demand.Queue != j.Demand.Queue || first.Demand.Priority > j.Demand.Priority {
		return true
	}
	line := s.zoneOf(first).poolOf[p.kind]
	others := line.alive
	for _, m := range state.Current(j).Members {
		if s.zoneOf(first).findPool(s.v.State.Worker(m.WorkerId)) == line && s.isPresent(s.v.Workers[m.WorkerId]) {
			others--
		}
	}
	return others >= int(first.Demand.MinWorkers)
}

// prepareWorkers tells idle workers to prepare for the job. Each of them gets the shards of its
// place in the gang that these workers and the joiners would form with the present members. Workers
// beyond the room of the gang are spares: each prepares the shards of a member that it may replace.
func (s *scheduler) prepareWorkers(j *logpb.Job, joiners, idle []string) {
	if len(idle) == 0 {
		return
	}
	var ids []string
	for _, m := range state.Current(j).Members {
		ids = append(ids, m.WorkerId)
	}
	first := len(ids) + len(joiners)
	ids = slices.Concat(ids, joiners, idle)
	shards := s.assignShards(j, ids[:min(len(ids), maxMembers(j.Demand))])
	for i, id := range idle {
		s.out.Prepares[id] = Preparation{j.Id, shards[(first+i)%len(shards)]}
	}
}

// readyWorkers returns the workers of a list that are ready to join the job's gang now, by id.
func (s *scheduler) readyWorkers(j *logpb.Job, ids []string) (ready []string) {
	for _, id := range ids {
		if s.v.Workers[id].Prepared == j.Id && s.canJoin(j, s.v.State.Worker(id)) {
			ready = append(ready, id)
		}
	}
	slices.Sort(ready)
	return ready
}

// prepareSpares tells idle workers to preload the job, so that they can replace lost members
// quickly. A gang has at most one spare for each member.
func (s *scheduler) prepareSpares(j *logpb.Job) {
	lacking := len(state.Current(j).Members)
	for _, id := range s.preparing[j.Id] {
		if !s.taken[id] {
			lacking--
		}
	}
	if lacking <= 0 {
		return
	}
	var spares []string
	for _, p := range s.poolsFor(j) {
		s.listUnprepared(p)
		var others []string
		for len(p.unprepared) > 0 && len(spares) < lacking {
			id := p.unprepared[0]
			p.unprepared = p.unprepared[1:]
			_, told := s.out.Prepares[id]
			switch {
			case told || s.taken[id]:
			case s.isExcluded(j.Id, id):
				others = append(others, id)
			default:
				spares = append(spares, id)
			}
		}
		if len(others) > 0 {
			p.unprepared = append(others, p.unprepared...)
		}
	}
	s.prepareWorkers(j, nil, spares)
}
