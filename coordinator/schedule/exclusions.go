package schedule

import (
	"maps"
	"time"
)

// Exclusion keeps a worker from a job, or from all jobs, for a while.
type Exclusion struct {
	Until time.Time
	// Unable is the reason why the worker cannot train the job, as the worker itself says. If it is
	// empty, other members blame the worker, and the job may still use it if too few others remain.
	// Otherwise the exclusion outlasts Until: the job gets the worker only if it is free.
	Unable string
	// OwnFault means that the worker is unable because of itself, for instance because its disk is
	// full. This says nothing about the job.
	OwnFault bool
	// Doubt is until when the job takes no members of other gangs, because it may be to blame
	// itself.
	Doubt time.Time
}

// AllJobs is the key of View.Excluded for workers that get no job at all.
const AllJobs = ""

// Exclusions counts the faults of workers in the gangs of each job, and excludes workers for a time
// that grows with each fault. The zero value is ready to use.
//
//   - Other members blame a worker: from the third fault on the job gets others, for 1 s, doubling
//     up to 10 minutes. The first two may have been faults of a link or of the other side. A fault
//     before the gang's first step counts twice: all members have waited for a deadline. If two
//     workers cannot reach each other, the blame changes between them, so the faults of the pair
//     count too. A worker that has trained for forgiveAfter begins anew.
//   - A worker says that it cannot train the job, for instance because it cannot open the data: the
//     job gets others at once, for 10 s, doubling up to 10 minutes. The job is doubted until it
//     makes a step: for a minute, doubling with each other worker that says so, up to 10 minutes.
//   - Others have trained two jobs that a worker could not train: the worker gets no job, for as
//     long.
type Exclusions struct {
	faults map[string]map[party]faults // by job
	// by worker: jobs that others trained and that it could not
	sick     map[string]map[string]bool
	excluded map[string]map[string]Exclusion
}

// party is whom a fault counts against: a worker, or two workers that blame each other.
type party struct{ worker, other string }

func pairOf(a, b string) party { return party{min(a, b), max(a, b)} }

type faults struct {
	count   int
	unable  bool      // the worker itself reported the last one
	trained time.Time // since when the party has trained the job without a fault; zero: it has not
}

// Limits of the times that double.
const (
	longestExclusion = 10 * time.Minute
	longestDoubt     = 10 * time.Minute
	// An outage often hits all workers, and a job that was stopped in it needs them again.
	longestAfterOutage = 10 * time.Second
)

// forgiveAfter is how long a party trains a job until its earlier faults do not count.
const forgiveAfter = time.Minute

// Culprit is a worker that others blame for the end of a gang.
type Culprit struct {
	Worker  string
	Accuses string // the worker that the culprit blames itself, or empty
	Early   bool   // the gang had made no step
	Outage  bool   // the culprit itself has reported that its data or its disk is away
}

// RecordFault counts a fault of the job's gang against a worker that others blame.
func (e *Exclusions) RecordFault(now time.Time, job string, c Culprit) {
	weight := 1
	if c.Early {
		weight = 2
	}
	n := e.addFault(now, job, party{worker: c.Worker}, faults{count: weight})
	if c.Accuses != "" {
		n = max(n, e.addFault(now, job, pairOf(c.Worker, c.Accuses), faults{count: weight}))
	}
	longest := longestExclusion
	if c.Outage {
		longest = longestAfterOutage
	}
	if n >= 3 {
		e.exclude(job, c.Worker, Exclusion{Until: now.Add(min(time.Second<<min(n-3, 10), longest))})
	}
}

// RecordInability records that a worker says that it cannot train the job, and whether this is the
// worker's own fault.
func (e *Exclusions) RecordInability(now time.Time, job, worker, why string, ownFault bool) {
	pause := longPause(e.addFault(now, job, party{worker: worker}, faults{count: 1, unable: true}))
	if ownFault {
		pause = min(pause, time.Minute) // a disk or a store often comes back soon
	}
	x := e.excluded[job][worker]
	if x.Unable == "" {
		x.Doubt = now.Add(min(time.Minute<<min(len(e.excluded[job]), 10), longestDoubt))
	}
	e.exclude(job, worker, Exclusion{Until: now.Add(pause), Unable: why, OwnFault: ownFault, Doubt: x.Doubt})
}

func longPause(n int) time.Duration { return min(10*time.Second<<min(n-1, 10), longestExclusion) }

// addFault adds to the faults of a party and returns their number.
func (e *Exclusions) addFault(now time.Time, job string, who party, f faults) int {
	if e.faults == nil {
		e.faults, e.sick = map[string]map[party]faults{}, map[string]map[string]bool{}
	}
	if e.faults[job] == nil {
		e.faults[job] = map[party]faults{}
	}
	old := e.faults[job][who]
	if old.trained.IsZero() || now.Sub(old.trained) < forgiveAfter {
		f.count += old.count
	}
	e.faults[job][who] = f
	return f.count
}

// exclude records that a job must not use a worker for the time of x. Callers of Excluded may still
// read the old maps, so exclude copies the maps before it changes them.
func (e *Exclusions) exclude(job, worker string, x Exclusion) {
	workers := maps.Clone(e.excluded[job])
	if workers == nil {
		workers = map[string]Exclusion{}
	}
	workers[worker] = x
	e.excluded = maps.Clone(e.excluded)
	if e.excluded == nil {
		e.excluded = map[string]map[string]Exclusion{}
	}
	e.excluded[job] = workers
}

// RecordStep records the first step of a gang. It clears the job, and those members that have
// refused it before. Other exclusions stay.
func (e *Exclusions) RecordStep(now time.Time, job string, members []string) {
	trains := map[string]bool{"": true}
	for _, id := range members {
		delete(e.sick, id)
		trains[id] = true
	}
	for id, x := range e.excluded[job] {
		if trains[id] && x.Unable != "" {
			e.exclude(job, id, Exclusion{})
		} else if now.Before(x.Doubt) {
			x.Doubt = now
			e.exclude(job, id, x)
		}
	}
	for who, f := range e.faults[job] {
		switch id := who.worker; {
		case trains[id] && trains[who.other]:
			if f.trained.IsZero() {
				f.trained = now
				e.faults[job][who] = f
			}
		case f.unable && !e.sick[id][job]:
			if e.sick[id] == nil {
				e.sick[id] = map[string]bool{}
			}
			e.sick[id][job] = true
			if n := len(e.sick[id]); n >= 2 {
				e.exclude(AllJobs, id, Exclusion{
					Until: now.Add(longPause(n - 1)), Unable: "others have trained jobs that it could not train",
				})
			}
		}
	}
}

// RecordRestart gives a new process of a worker another chance.
func (e *Exclusions) RecordRestart(now time.Time, worker string) {
	for job, workers := range e.excluded {
		if x, excluded := workers[worker]; excluded && x.Unable != "" {
			e.exclude(job, worker, Exclusion{Until: now})
		}
	}
}

// RecordRetry gives the workers that have refused a job another chance, at a person's request.
func (e *Exclusions) RecordRetry(now time.Time, job string) {
	for worker, x := range e.excluded[job] {
		if x.Unable != "" {
			e.exclude(job, worker, Exclusion{Until: now})
		}
	}
}

// Excluded returns the content of View.Excluded. Later calls do not change the returned map.
func (e *Exclusions) Excluded() map[string]map[string]Exclusion { return e.excluded }

// ForgetOld drops exclusions that have expired and are no refusals, the faults in jobs that are
// over, and the record of workers that are gone.
func (e *Exclusions) ForgetOld(now time.Time, isOver, isGone func(id string) bool) {
	next := map[string]map[string]Exclusion{}
	for job, workers := range e.excluded {
		if job != AllJobs && isOver(job) {
			continue
		}
		for id, x := range workers {
			if now.Before(x.Until) || x.Unable != "" && job != AllJobs && !isGone(id) {
				if next[job] == nil {
					next[job] = map[string]Exclusion{}
				}
				next[job][id] = x
			}
		}
	}
	e.excluded = next
	maps.DeleteFunc(e.faults, func(job string, _ map[party]faults) bool { return isOver(job) })
	maps.DeleteFunc(e.sick, func(worker string, _ map[string]bool) bool { return isGone(worker) })
}
