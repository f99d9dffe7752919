package schedule

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// assembleDeadline is how long simulated members wait for a link that does not open.
const assembleDeadline = 20 * time.Second

// network is the truth about the machines of a simulation, and the paths between them.
type network struct {
	machines int // 0: the workers name none
	faults   []pathFault
	paths    Paths
	answers  []probeAnswer
}

// pathFault separates a machine or a worker from another machine, or from all if to is empty.
type pathFault struct {
	from, to string
	hidden   bool // probes pass
}

type probeAnswer struct {
	at          time.Time
	job, worker string
	number      uint64
	errors      map[string]string
}

func (m *simulation) findWorker(id string) *simWorker {
	return m.workers[slices.IndexFunc(m.workers, func(w *simWorker) bool { return w.Id == id })]
}

// areApart reports whether a gang, or else a probe, fails between two workers.
func (m *simulation) areApart(a, b *simWorker, inGang bool) bool {
	return a.machine != b.machine && slices.ContainsFunc(m.faults, func(f pathFault) bool {
		hits := func(a, b *simWorker) bool {
			return (f.from == a.machine || f.from == a.Id) && (f.to == "" || f.to == b.machine)
		}
		return (inGang || !f.hidden) && (hits(a, b) || hits(b, a))
	})
}

// findUnreached returns one end of a broken path between members, or an empty text.
func (m *simulation) findUnreached(members []*simWorker, isRing bool) string {
	for i := 0; i < len(members) && len(m.faults) > 0; i++ {
		for _, other := range members[:i] {
			if m.areApart(members[i], other, true) && (!isRing || areNeighbours(members, members[i], other)) {
				return []string{members[i].Id, other.Id}[m.IntN(2)]
			}
		}
	}
	return ""
}

// areNeighbours reports whether a link of a ring joins the machines of two workers.
func areNeighbours(ring []*simWorker, a, b *simWorker) bool {
	for i, w := range ring {
		if pathOf(w.machine, ring[(i+1)%len(ring)].machine) == pathOf(a.machine, b.machine) {
			return true
		}
	}
	return false
}

// changePaths breaks a path, or mends the oldest fault.
func (m *simulation) changePaths() {
	a, b := m.workers[m.IntN(len(m.workers))], m.workers[m.IntN(len(m.workers))]
	if m.sawInput(); len(m.faults) > m.IntN(3) {
		m.faults = m.faults[1:]
	} else {
		m.faults = append(m.faults, []pathFault{{from: a.machine}, {from: a.Id}, {from: a.machine, to: b.machine}}[m.IntN(3)])
	}
	m.note("faults: %v", m.faults)
}

// probePaths begins probes, and reports whether any worker answers at once.
func (m *simulation) probePaths(byJob map[string][]Path) bool {
	for _, job := range slices.Sorted(maps.Keys(byJob)) {
		number, peers := m.paths.BeginProbes(m.now, job, byJob[job])
		for _, id := range slices.Sorted(maps.Keys(peers)) {
			a := probeAnswer{m.now, job, id, number, map[string]string{}}
			for _, peer := range peers[id] {
				if a.errors[peer] = ""; m.areApart(m.findWorker(id), m.findWorker(peer), false) {
					a.errors[peer], a.at = "lost", m.now.Add(ProbeLimit)
				}
			}
			m.answers = append(m.answers, a)
		}
	}
	before := len(m.answers)
	m.answers = slices.DeleteFunc(m.answers, func(a probeAnswer) bool {
		if m.now.Before(a.at) {
			return false
		}
		known := len(m.paths.read(a.job).broken)
		for _, line := range m.paths.RecordAnswer(m.s.View(), a.job, a.worker, a.number, a.errors) {
			m.note("%s: %s", a.job, line.Text)
		}
		if len(m.paths.read(a.job).broken) != known {
			m.sawInput() // the scheduler could not know it before
		}
		return true
	})
	m.busy = m.busy || before > 0
	return len(m.answers) < before
}

// countProbing returns the newcomers of a gang that waits only for its probes.
func (m *simulation) countProbing(j *logpb.Job) int {
	paths := slices.Clone(m.last.Probes[j.Id])
	for path, x := range m.paths.read(j.Id).probes {
		if x.isPending() {
			paths = append(paths, path)
		}
	}
	ids := map[string]bool{}
	for _, path := range paths {
		for _, id := range path {
			if m.last.Waits[j.Id].Cause == history.CausePaths && m.s.View().GangOf(id) == nil {
				ids[id] = true
			}
		}
	}
	return len(ids)
}

// countConnected returns the most of these workers that all reach each other, by trying all sets.
func (m *simulation) countConnected(workers []*simWorker) int {
	if len(workers) == 0 {
		return 0
	}
	near := slices.DeleteFunc(slices.Clone(workers[1:]), func(w *simWorker) bool { return m.areApart(workers[0], w, true) })
	with := 1 + m.countConnected(near)
	if with >= len(workers)-1 || len(near) == len(workers)-1 {
		return with
	}
	return max(with, m.countConnected(workers[1:]))
}

// playAlone leaves the cluster to one job, so that only workers and paths can keep it from
// training.
func (m *simulation) playAlone() {
	for j := range m.s.View().Jobs() {
		if !state.Ended(j) {
			m.cancel(j.Id)
		}
	}
	m.waitFor(10 * time.Second)
	m.exclusions = Exclusions{}
	d := &logpb.Demand{MinWorkers: int32(1 + m.IntN(5)), Program: m.oneIn(4)}
	d.MaxWorkers = min(12, d.MinWorkers+int32(m.IntN(3)*m.IntN(6)))
	truth := &simJob{refusers: map[string]bool{}}
	if m.oneIn(2) {
		m.changePaths()
		for _, w := range m.workers {
			truth.refusers[w.Id] = m.oneIn(4)
		}
	} else if m.machines > 0 && m.oneIn(4) {
		for _, w := range m.workers {
			truth.refusers[w.Id] = w.NumericsClass == m.workers[0].NumericsClass
		}
	}
	id := m.submit(d, truth)
	if m.checkProgress(id) && len(truth.refusers) == 0 {
		m.checkPlacement(m.s.View().Job(id))
	}
	if truth.deadlines > 0 {
		m.violate(pathsAreProved, "job %s has waited for a deadline before its first step", id)
	}
	for range 2 {
		m.changePaths()
		truth.deadlines = 0
		if m.checkProgress(id); truth.deadlines > 1 {
			m.violate(pathsAreProved, "one fault has cost job %s %d deadlines", id, truth.deadlines)
		}
	}
	if m.waitFor(20 * time.Second); m.checkProgress(id) {
		m.checkFailedJoin(id)
	}
}

func (m *simulation) waitFor(d time.Duration) {
	for range d / time.Second {
		m.tick(false)
	}
}

// checkProgress wants a new step of a job if enough able workers reach each other, and reports
// whether it came.
func (m *simulation) checkProgress(id string) bool {
	j, before := m.s.View().Job(id), m.v.Steps[id].Step
	anyClass := &logpb.Job{Id: id, Demand: j.Demand}
	if before > 0 {
		anyClass = j
	}
	if state.Ended(j) || !slices.ContainsFunc(m.listAble(anyClass), func(able []*simWorker) bool { return m.countConnected(able) >= int(j.Demand.MinWorkers) }) {
		m.waitFor(15 * time.Second)
		return false
	}
	m.Progressed++
	for end := m.now.Add(3 * time.Minute); m.v.Steps[id].Step <= before; m.tick(false) {
		now := m.s.View().Job(id)
		if used := state.Current(now).GetNumber() - state.Current(j).GetNumber(); used > 3 || m.now.After(end) {
			m.violate(makesProgress, "job %s has made no step in %d generations: %s; %s", id, used, now.Reason, m.last.Notes[id])
			return false
		}
		if g := state.Current(now); state.Live(now) && g.Number > state.Current(j).GetNumber() && g.ResumeStep < before {
			m.violate(makesProgress, "job %s goes back from step %d to %d, although no worker has died", id, before, g.ResumeStep)
		}
	}
	return true
}

// checkFailedJoin adds a machine that reaches no other one. If probes find that, the job's gang
// must not even change.
func (m *simulation) checkFailedJoin(id string) {
	f := pathFault{from: fmt.Sprint("m", m.machines), hidden: m.oneIn(2)}
	m.faults, m.jobs[id].deadlines = append(m.faults, f), 0
	m.note("faults: %v", m.faults)
	gang := state.Current(m.s.View().Job(id))
	for range 4 { // one after the other, as a machine starts them
		m.addWorkerOn(f.from)
		m.waitFor(time.Duration(m.IntN(2)) * (assembleDeadline + 10*time.Second))
	}
	m.waitFor(assembleDeadline + 15*time.Second)
	n := m.jobs[id].deadlines
	if m.FailedJoins += n; n > 1 || n > 0 && !f.hidden {
		m.violate(joinsAreCheap, "job %s has waited for %d deadlines", id, n)
	}
	if now := state.Current(m.s.View().Job(id)); !f.hidden && now.Number > gang.Number && len(now.Members) == len(gang.Members) {
		m.violate(joinsAreCheap, "job %s has regrouped for nothing", id)
	}
	m.checkLastGangTrains(id, gang)
}

// checkLastGangTrains wants a job to make steps with all members that it had before a failed join.
func (m *simulation) checkLastGangTrains(id string, last *logpb.Generation) {
	before := m.v.Steps[id].Step
	m.waitFor(15 * time.Second)
	if m.v.Steps[id].Step <= before {
		m.violate(joinsAreCheap, "job %s makes no step after the join", id)
	}
	now := state.Current(m.s.View().Job(id))
	for _, worker := range listIDs(last) {
		if state.RankIn(now, worker) < 0 {
			m.violate(joinsAreCheap, "job %s has lost its member %s", id, worker)
		}
	}
}

// checkPlacement wants the gang of a job in an idle cluster on the fewest machines.
func (m *simulation) checkPlacement(j *logpb.Job) {
	var used []string
	for _, id := range listIDs(state.Current(j)) {
		used = append(used, m.findWorker(id).machine)
	}
	sizes, lacking, fewest := map[string]int{}, len(used), 0
	for _, w := range m.listAble(j)[0] {
		sizes[w.machine]++
	}
	for _, size := range slices.Backward(slices.Sorted(maps.Values(sizes))) {
		if lacking > 0 {
			lacking, fewest = lacking-size, fewest+1
		}
	}
	// Ranks are in the order of racks first, and a simulated machine may have workers of two.
	if slices.Sort(used); len(slices.Compact(used)) > fewest {
		m.violate(gangsArePacked, "job %s is on %v, and would fit on %d of %v", j.Id, used, fewest, sizes)
	}
}
