package schedule

import (
	"cmp"
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// kind is what a job chooses workers by. Workers of one kind compute the same bits.
type kind struct{ device, class string }

func kindOf(w *logpb.Worker) kind { return kind{state.DeviceKind(w.Device), w.NumericsClass} }

// pool contains the workers of one kind in a zone. A decision looks at all workers once, when it
// fills the pools, and then at those that it needs.
type pool struct {
	kind
	whole *pool // in the zone of all workers; nil: this one is
	// workers that may come back are among them, those that ended on request are not
	registered int
	alive      int // workers that are present, also those in gangs
	// workers that any job may use, by id; those that a job took are removed later
	free  []*logpb.Worker
	taken int // of free
	// the first waiting job that these workers could serve, or empty; later jobs do not get them
	first    string
	held     int       // free workers that first keeps; see holdWorkers
	turn     *release  // after which first has enough of these workers, or nil
	releases []release // see listReleases
	// the first job that keeps some of these workers because of their labels, or nil
	keeper *logpb.Job
	// of free: workers that are ready for no job and prepare for none; nil until listUnprepared
	unprepared []string
}

// firstInLine returns the first waiting job that these workers could serve, or an empty string.
func (p *pool) firstInLine() string {
	if p.first == "" && p.whole != nil {
		return p.whole.first
	}
	return p.first
}

// surveyWorkers is the one pass of a decision over all workers. It sorts them by zone and kind,
// counts the steady members of each gang, and finds the lost workers.
func (s *scheduler) surveyWorkers() {
	s.findZones()
	leading := s.now.Sub(s.v.Since)
	for w, seat := range s.v.State.Seats() {
		known, seen := s.v.Workers[w.Id]
		s.settling = s.settling || !seen && leading <= s.policy.WorkerLease
		present := s.isPresent(known)
		free := seat == nil && s.isFree(w, known) && !s.isExcluded(AllJobs, w.Id)
		for _, z := range s.zonesWith(w) {
			s.addPool(z, kindOf(w)).addWorker(w, &known, present, free)
		}
		switch {
		case free:
			s.notePreparation(w.Id, &known)
		case seat != nil:
			if s.isSteady(w, &known, seat, present) {
				s.steady[seat.Job]++
			}
		case !known.Attached && min(leading, s.now.Sub(known.DetachedAt)) >= s.policy.ForgetWorker:
			s.lost = append(s.lost, w.Id)
		}
	}
	for _, z := range s.zones {
		slices.SortFunc(z.pools, func(a, b *pool) int {
			return cmp.Or(cmp.Compare(a.class, b.class), cmp.Compare(a.device, b.device))
		})
	}
}

// notePreparation notes for which jobs a free worker prepares, is ready, or holds a state.
func (s *scheduler) notePreparation(id string, known *Worker) {
	if job := cmp.Or(known.Asked, known.Prepared); job != "" {
		s.preparing[job] = append(s.preparing[job], id)
	}
	for _, job := range slices.Compact([]string{known.Prepared, known.Holding.Job}) {
		if job != "" {
			s.knowing[job] = append(s.knowing[job], id)
		}
	}
}

func (p *pool) addWorker(w *logpb.Worker, known *Worker, present, free bool) {
	if !known.Draining {
		p.registered++
	}
	if present {
		p.alive++
	}
	if free {
		p.free = append(p.free, w)
	}
}

// listUnprepared sets p.unprepared, once in a decision.
func (s *scheduler) listUnprepared(p *pool) {
	if p.unprepared != nil {
		return
	}
	p.unprepared = []string{}
	for _, w := range p.free {
		if known := s.v.Workers[w.Id]; known.Prepared == "" && known.Asked == "" {
			p.unprepared = append(p.unprepared, w.Id)
		}
	}
}

// isPresent reports whether the worker is attached and was heard within its lease.
func (s *scheduler) isPresent(known Worker) bool {
	s.looks++
	return known.Attached && !s.isSilent(known.Heard)
}

// isFree reports whether a worker can begin to train: it is present, its process is the registered
// one, and the process trains nothing and is not about to end.
func (s *scheduler) isFree(w *logpb.Worker, known Worker) bool {
	return (known.Holding.Job == "" || known.Holding.Left) && !known.Draining &&
		known.Incarnation == w.Incarnation && s.isPresent(known)
}

// isAvailable reports whether any job may use the worker: it is free, in no gang, and not left out
// of all jobs.
func (s *scheduler) isAvailable(w *logpb.Worker) bool {
	return s.isFree(w, s.v.Workers[w.Id]) && !s.taken[w.Id] && !s.isExcluded(AllJobs, w.Id) &&
		s.v.State.GangOf(w.Id) == nil
}

func (s *scheduler) isExcluded(job, id string) bool {
	x, found := s.v.Excluded[job][id]
	return found && s.now.Before(x.Until)
}

// canJoin reports whether a worker could join the job's gang now. The worker must be available, or
// a new process of a member that the job has lost.
func (s *scheduler) canJoin(j *logpb.Job, w *logpb.Worker) bool {
	returned := s.isFree(w, s.v.Workers[w.Id]) && s.v.State.GangOf(w.Id) == j
	p := s.zoneOf(j).findPool(w)
	return p != nil && s.mayUse(j, p) && !s.isExcluded(j.Id, w.Id) && (returned || s.isAvailable(w))
}

// mayUse reports whether the job may use the workers of a pool of its zone. A job that allows
// several numerics classes gets no worker for which another job is first in line.
func (s *scheduler) mayUse(j *logpb.Job, p *pool) bool {
	first := p.firstInLine()
	return p.kind == kind{j.Demand.Device, j.NumericsClass} || j.Demand.Mixed && (first == "" || first == j.Id)
}

// poolsFor returns the pools that the job may use, if its numerics class is known.
func (s *scheduler) poolsFor(j *logpb.Job) (pools []*pool) {
	for _, p := range s.zoneOf(j).pools {
		if s.mayUse(j, p) {
			pools = append(pools, p)
		}
	}
	return pools
}

// countFree returns how many free workers the job could get.
func (s *scheduler) countFree(j *logpb.Job, pools ...*pool) (n int) {
	for _, p := range pools {
		n += len(p.free) - p.taken
	}
	for id := range s.v.Excluded[j.Id] {
		w := s.v.State.Worker(id)
		if w != nil && s.isExcluded(j.Id, id) && slices.Contains(pools, s.zoneOf(j).findPool(w)) && s.isAvailable(w) {
			n--
		}
	}
	return n
}

// pickFree returns the first n free workers that the job could get, by id.
func (s *scheduler) pickFree(j *logpb.Job, n int, pools ...*pool) (ids []string) {
	for _, p := range pools {
		picked := 0
		for _, w := range p.free {
			if picked == n {
				break
			}
			if !s.taken[w.Id] && !s.isExcluded(j.Id, w.Id) {
				ids = append(ids, w.Id)
				picked++
			}
		}
	}
	slices.Sort(ids)
	return ids[:min(n, len(ids))]
}

// takeWorker gives a worker to a job for this decision.
func (s *scheduler) takeWorker(id string) {
	w := s.v.State.Worker(id)
	if !s.isAvailable(w) {
		return // it is a member of the job's gang
	}
	s.taken[id] = true
	for _, z := range s.zonesWith(w) {
		p := z.poolOf[kindOf(w)]
		p.taken++
		for len(p.free) > 0 && s.taken[p.free[0].Id] { // most jobs take the first ones
			p.free = p.free[1:]
			p.taken--
		}
		if p.taken > len(p.free)/4 {
			p.free = slices.DeleteFunc(p.free, func(w *logpb.Worker) bool { return s.taken[w.Id] })
			p.taken = 0
		}
	}
}
