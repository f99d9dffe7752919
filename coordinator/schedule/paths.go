package schedule

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/coordinator/state"
)

const (
	// ProbeLimit is how long a worker waits for the payload of a probe.
	ProbeLimit = 5 * time.Second
	// proofLife is how long a probe that has passed counts at most.
	proofLife = 3 * ProbeLimit
	// probePause is the time between the beginnings of two probes of a broken path.
	probePause = 2 * time.Second
	// shunFactor: after a failed join, a gang trains this many times as long as the join has
	// stopped it, before the newcomers' machines may try again.
	shunFactor = 10
)

// Path is the network between two workers on different machines, in both directions. The ids are in
// ascending order.
type Path [2]string

func pathOf(a, b string) Path { return Path{min(a, b), max(a, b)} }

func (p Path) compare(other Path) int { return slices.Compare(p[:], other[:]) }

// Paths is what a leader has learned about the network. Each job has its own record, so a machine
// that reaches no other one still gets jobs that fit on it. The zero value is ready to use.
type Paths struct {
	jobs   map[string]*pathRecord
	number uint64 // of the newest probe
}

type pathRecord struct {
	probes  map[Path]*probe // the newest of each path
	broken  map[Path]history.BrokenPath
	shunned map[machine]shun
}

// probe is complete when both workers have answered. So a worker that dies breaks no path.
type probe struct {
	number  uint64
	began   time.Time
	awaited [2]bool
	errors  [2]string
}

func (p *probe) isPending() bool { return p.awaited != [2]bool{} }

// shun keeps the workers of a machine from joining a gang.
type shun struct {
	count int
	until time.Time
}

// FailedJoin is a generation that has made no step with its newcomers.
type FailedJoin struct {
	Newcomers []string
	Cost      time.Duration // for so long it has stopped the job
}

var noPaths pathRecord

func (p *Paths) read(job string) *pathRecord {
	if p == nil {
		return &noPaths
	}
	return cmp.Or(p.jobs[job], &noPaths)
}

// copyFindings returns a copy of the broken paths and the shunned machines, without the probes.
func (p *Paths) copyFindings() *Paths {
	if p == nil {
		return nil
	}
	copied := &Paths{jobs: make(map[string]*pathRecord, len(p.jobs))}
	for job, r := range p.jobs {
		copied.jobs[job] = &pathRecord{broken: maps.Clone(r.broken), shunned: maps.Clone(r.shunned)}
	}
	return copied
}

func (p *Paths) open(job string) *pathRecord {
	if p.jobs == nil {
		p.jobs = map[string]*pathRecord{}
	}
	if p.jobs[job] == nil {
		p.jobs[job] = &pathRecord{map[Path]*probe{}, map[Path]history.BrokenPath{}, map[machine]shun{}}
	}
	return p.jobs[job]
}

// BeginProbes records that paths are being probed. It returns the number that the answers must
// have, and by worker the workers to probe.
func (p *Paths) BeginProbes(now time.Time, job string, paths []Path) (number uint64, peers map[string][]string) {
	p.number++
	peers = map[string][]string{}
	for _, path := range paths {
		p.open(job).probes[path] = &probe{number: p.number, began: now, awaited: [2]bool{true, true}}
		peers[path[0]], peers[path[1]] = append(peers[path[0]], path[1]), append(peers[path[1]], path[0])
	}
	return p.number, peers
}

// RecordAnswer records a worker's errors by peer, and returns the news for the job's history. It
// ignores answers that were not asked for.
func (p *Paths) RecordAnswer(v state.View, job, worker string, number uint64, errors map[string]string) (news []history.Line) {
	r := p.read(job)
	for _, peer := range slices.Sorted(maps.Keys(errors)) {
		path := pathOf(worker, peer)
		x, end := r.probes[path], slices.Index(path[:], worker)
		if x == nil || x.number != number || !x.awaited[end] {
			continue
		}
		if x.awaited[end], x.errors[end] = false, state.BoundText(errors[peer]); !x.isPending() {
			news = append(news, r.complete(v, path)...)
		}
	}
	return news
}

// complete records the result of a probe. Only the first path that breaks between two machines is
// news, and the last one that heals.
func (r *pathRecord) complete(v state.View, path Path) []history.Line {
	errors, end := r.probes[path].errors, 0
	if errors[0] == "" {
		end = 1
	}
	from, to := v.Worker(path[end]), v.Worker(path[1-end])
	found := history.BrokenPath{
		From: path[end], To: path[1-end], Machines: [2]string{DescribeMachine(from), DescribeMachine(to)},
		Address: to.GetAddress(), Why: errors[end], OneWay: errors[1-end] == "",
	}
	_, wasBroken := r.broken[path]
	delete(r.broken, path)
	isNews := wasBroken != (found.Why != "") && !r.separates(found.Machines)
	line := history.PathMended(found.Machines)
	if found.Why != "" {
		r.broken[path], line = found, history.PathBroken(found)
	}
	if !isNews {
		return nil
	}
	return []history.Line{line}
}

func (r *pathRecord) separates(machines [2]string) bool {
	for _, b := range r.broken {
		if b.Machines == machines || b.Machines == [2]string{machines[1], machines[0]} {
			return true
		}
	}
	return false
}

// RecordFailedJoin shuns the machines of the newcomers, each time for twice as long.
func (p *Paths) RecordFailedJoin(now time.Time, v state.View, job string, f FailedJoin) {
	r := p.open(job)
	for _, id := range f.Newcomers {
		m := machineOf(v.Worker(id))
		if s := r.shunned[m]; !now.Before(s.until) {
			pause := max(time.Second, shunFactor*min(f.Cost, longestExclusion)) << min(s.count, 10)
			r.shunned[m] = shun{s.count + 1, now.Add(min(pause, longestExclusion))}
		}
	}
}

// ForgetOld drops what no longer counts. A probe fails if a worker does not answer it although both
// workers are present.
func (p *Paths) ForgetOld(now time.Time, v state.View, workers map[string]Worker, policy Policy) {
	k := cluster{now: now, leased: now.Add(-policy.WorkerLease), v: View{Workers: workers}}
	for job, r := range p.jobs {
		if j := v.Job(job); j == nil || state.Ended(j) {
			delete(p.jobs, job)
			continue
		}
		for path, x := range r.probes {
			switch age := now.Sub(x.began); {
			case age > proofLife || !k.canProbe(path):
				delete(r.probes, path)
			case x.isPending() && age > 2*ProbeLimit && k.isCurrent(x, path):
				x.errors[slices.Index(x.awaited[:], true)], x.awaited = history.HowNoReport(2*ProbeLimit), [2]bool{}
				r.complete(v, path)
			}
		}
		maps.DeleteFunc(r.broken, func(path Path, _ history.BrokenPath) bool {
			return v.Worker(path[0]) == nil || v.Worker(path[1]) == nil
		})
		maps.DeleteFunc(r.shunned, func(_ machine, s shun) bool { return now.Sub(s.until) > longestExclusion })
	}
}
