package schedule

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// The properties that TestPropertiesOfPools checks. The judge of the demand is the simulated
// cluster, to which the test adds workers.
const (
	noneStaysIdle   = "pool: with the wanted number of workers, none stays idle"
	oneMoreIsIdle   = "pool: one more worker than wanted stays idle"
	onlyIdleLeave   = "pool: no worker is dismissed early, or with work or unstored steps"
	idleLeave       = "pool: idle workers leave"
	slowWorkersMeet = "pool: workers that arrive slowly form a gang"
	refusedAskLess  = "pool: a job that all workers refuse wants only its minimum"
)

const idleLimit = 10 * time.Second

// simPool is a simulation in which one kind of worker comes on demand.
type simPool struct {
	*simulation
	kind    WorkerKind
	started int
}

func TestPropertiesOfPools(t *testing.T) {
	n, wanted, corrected := *clusters, 0, 0
	if testing.Short() {
		n = min(n, 15)
	}
	for seed := *firstSeed; seed < *firstSeed+n; seed++ {
		p := &simPool{simulation: newSimulation(seed)}
		p.tally, p.busyAt = &tally{}, map[string]time.Time{}
		p.kind = WorkerKind{
			Device: "cpu", Labels: map[string]string{"pool": "p", "rack": "0"},
			Class: []string{"k", "k", "other"}[p.IntN(3)], NoPrograms: p.oneIn(5),
		}
		first, last := p.playDemand()
		if wanted += last; first != last {
			corrected++
		}
		p.playDismissals()
		if p.playSlowArrivals(); p.broken != nil {
			t.Fatalf("seed %d violates: %v\n%s\nnotes: %v", seed, p.broken, strings.Join(p.trace, "\n"), p.last.Notes)
		}
	}
	t.Logf("%d clusters wanted %d workers; in %d of them the number changed when the workers came", n, wanted, corrected)
	if n >= 100 && (wanted < int(n) || corrected > int(n)/10) {
		t.Error("want at least one worker for each cluster, and a first answer that holds in 9 of 10")
	}
}

func (p *simPool) countWanted() int {
	p.v.State, p.v.Excluded = p.s.View(), p.exclusions.Excluded()
	n := CountWanted(p.now, p.v, DefaultPolicy(), p.kind)
	p.note("wanted: %d of %v", n, p.kind)
	return n
}

func (p *simPool) borrowWorker(limit time.Duration) {
	p.started++
	w := &simWorker{noPrograms: p.kind.NoPrograms, idleLimit: limit, Worker: &logpb.Worker{
		Id: fmt.Sprintf("x%03d", p.started), Device: "cpu", NumericsClass: p.kind.Class, Address: ":1", Label: p.kind.Labels,
	}}
	p.workers, p.busyAt[w.Id] = append(p.workers, w), p.now
	p.startWorker(w)
}

// listBorrowed returns all workers of the pool, and separately the idle ones.
func (p *simPool) listBorrowed() (all, idle []string) {
	for _, w := range p.workers {
		if w.Label["pool"] != "" {
			if all = append(all, w.Id); p.s.View().GangOf(w.Id) == nil {
				idle = append(idle, w.Id)
			}
		}
	}
	return all, idle
}

func (p *simPool) settle() {
	p.tick(false)
	for calm, ticks := 0, 0; calm < 3 && ticks < 1000; ticks++ {
		p.sawInput() // TestProperties checks the moves
		if p.tick(true); p.busy {
			calm = 0
		} else {
			calm++
		}
	}
}

// playDemand acts as a pool's script does, until the pool has the wanted size. It returns the first
// and the last answer.
func (p *simPool) playDemand() (first, last int) {
	for _, w := range slices.Clone(p.workers[p.IntN(len(p.workers)):]) {
		p.removeWorker(w.Id)
	}
	isContested := false
	for range 1 + p.IntN(6) {
		d := p.drawDemand()
		d.TimeLimitMs, isContested = 0, isContested || p.quotaOf(d.Queue).GetLimit() > 0 || len(p.workers) > 0
		if id := p.submit(d, &simJob{}); p.oneIn(10) {
			p.note("pause %s", id)
			p.apply(&logpb.Command{Command: &logpb.Command_JobControlled{JobControlled: &logpb.JobControlled{JobId: id, Action: logpb.JobAction_JOB_ACTION_PAUSE}}})
		} else if p.oneIn(2) {
			p.settle()
		}
	}
	p.settle()
	first = p.countWanted()
	last = p.followDemand()
	if !isContested && first != last {
		p.violate(noneStaysIdle, "the demand went from %d to %d, although the jobs compete for nothing", first, last)
	}
	if other := CountWanted(p.now, p.v, DefaultPolicy(), WorkerKind{Device: "cuda"}); other > 0 {
		p.violate(noneStaysIdle, "jobs for CPUs want %d GPUs", other)
	}
	for _, more := range []int{1, 4} { // some jobs can only use several at once
		for range more {
			p.borrowWorker(0)
		}
		p.settle()
		if all, idle := p.listBorrowed(); len(all)-len(idle) > last {
			p.violate(oneMoreIsIdle, "%d workers were wanted, and %d train", last, len(all)-len(idle))
		}
	}
	return first, last
}

func (p *simPool) followDemand() (wanted int) {
	for range 6 {
		all, idle := p.listBorrowed()
		if wanted = p.countWanted(); wanted == len(all) && len(idle) == 0 {
			return wanted
		}
		for range wanted - len(all) {
			p.borrowWorker(0)
		}
		for i := range min(len(idle), len(all)-wanted) {
			p.removeWorker(idle[i])
		}
		p.settle()
	}
	all, idle := p.listBorrowed()
	p.violate(noneStaysIdle, "%d workers are wanted, the pool has %d, and %v are idle", wanted, len(all), idle)
	return wanted
}

// playDismissals gives the pool's workers an idle limit amid random input, and then ends all jobs.
func (p *simPool) playDismissals() {
	all, _ := p.listBorrowed()
	for _, id := range all {
		known := p.v.Workers[id]
		known.IdleLimit = time.Duration(1+p.IntN(10)) * time.Second
		p.v.Workers[id], p.findWorker(id).idleLimit = known, known.IdleLimit
	}
	for range 40 {
		if p.sawInput(); p.oneIn(6) {
			p.borrowWorker(time.Second)
		} else if p.oneIn(8) {
			p.submit(p.drawDemand(), &simJob{steps: int64(p.IntN(20))})
		} else if len(p.workers) > 0 && p.oneIn(8) {
			p.killWorker(p.workers[p.IntN(len(p.workers))], 3*time.Second)
		} else if id := fmt.Sprintf("j%02d", len(p.jobs)-1); p.oneIn(8) && !state.Ended(p.s.View().Job(id)) {
			p.cancel(id)
		} else if j := p.s.View().GangOf(all[p.IntN(len(all))]); j != nil && p.oneIn(4) && p.v.Steps[j.Id].Generation == state.Current(j).Number {
			p.shrinkJob(j)
		}
		p.tick(false)
	}
	for j := range p.s.View().Jobs() {
		if !state.Ended(j) {
			p.cancel(j.Id)
		}
	}
	p.waitFor(3 * idleLimit)
	if all, _ := p.listBorrowed(); len(all)+p.countWanted() > 0 {
		p.violate(idleLeave, "all jobs have ended, and the pool has %v", all)
	}
}

// shrinkJob lowers how.workers.max, so that members leave with their state.
func (p *simPool) shrinkJob(j *logpb.Job) {
	d := j.Demand
	d = &logpb.Demand{
		Device: d.Device, Shards: d.Shards, MinWorkers: d.MinWorkers, MaxWorkers: d.MinWorkers, Priority: d.Priority,
		Queue: d.Queue, Where: d.Where, Pausable: d.Pausable, Program: d.Program, Mixed: d.Mixed, Builds: d.Builds,
		TimeLimitMs: d.TimeLimitMs, MaxRestarts: d.MaxRestarts, KeepCheckpoints: d.KeepCheckpoints, Admission: d.Admission,
	}
	p.apply(&logpb.Command{Command: &logpb.Command_JobChanged{JobChanged: &logpb.JobChanged{JobId: j.Id, Spec: []byte("{}"), Demand: d, Changes: j.Changes}}})
}

// playSlowArrivals has a job that needs three workers of the pool.
func (p *simPool) playSlowArrivals() {
	id := p.submit(&logpb.Demand{MinWorkers: 3, MaxWorkers: 8, Where: p.kind.Labels}, &simJob{})
	p.borrowWorker(idleLimit)
	p.waitFor(4*idleLimit + 2*time.Second)
	if all, _ := p.listBorrowed(); len(all) > 0 {
		p.violate(idleLeave, "%v waits for ever for two more workers", all)
	}
	for range 3 {
		p.waitFor(time.Duration(p.IntN(19)) * time.Second)
		p.borrowWorker(idleLimit)
	}
	if p.tick(false); !state.Live(p.s.View().Job(id)) {
		p.violate(slowWorkersMeet, "job %s: %s", id, p.last.Notes[id])
	} else if n := p.countWanted(); n != 8 {
		p.violate(oneMoreIsIdle, "a gang that is loading wants %d of its 8 workers", n)
	}
	p.waitFor(5 * time.Second)
	all, _ := p.listBorrowed()
	for _, worker := range all {
		p.recordRefusal(worker, id)
	}
	if n := p.countWanted(); n != 3 {
		p.violate(refusedAskLess, "%d workers are wanted", n)
	}
}

func (p *simPool) removeWorker(id string) {
	p.apply(&logpb.Command{Command: &logpb.Command_WorkerGone{WorkerGone: &logpb.WorkerGone{WorkerId: id}}})
	p.endWorker(id)
}

func (m *simulation) endWorker(id string) {
	m.note("%s exits", id)
	m.workers = slices.DeleteFunc(m.workers, func(w *simWorker) bool { return w.Id == id })
	delete(m.v.Workers, id)
}

// sawDismissals checks the workers that a decision dismisses, and ends them.
func (m *simulation) sawDismissals(d Decision) {
	m.v.IdleSince = d.IdleSince
	for id := range m.busyAt {
		if m.v.State.GangOf(id) != nil || slices.ContainsFunc(d.Commands, func(c *logpb.Command) bool {
			return slices.Contains(listIDs(c.GetGenerationCreated().GetGeneration()), id)
		}) {
			m.busyAt[id] = m.now
		}
	}
	for _, id := range d.Idle {
		k := m.v.Workers[id]
		if k.IdleLimit == 0 || m.now.Sub(m.busyAt[id]) < k.IdleLimit || k.Asked != "" {
			m.violate(onlyIdleLeave, "%s is dismissed after %v: %+v", id, m.now.Sub(m.busyAt[id]), k)
		}
		h := k.Holding
		if j := m.v.State.Job(h.Job); j != nil && state.Live(j) && h.Step > state.NewestCheckpoint(j).GetStep() && m.v.Steps[h.Job].Generation <= h.Generation {
			m.violate(onlyIdleLeave, "%s is dismissed with the newest step of job %s", id, h.Job)
		}
		m.endWorker(id)
	}
}

func TestWanted(t *testing.T) {
	cpu, rack := WorkerKind{Device: "cpu"}, WorkerKind{Device: "cpu", Labels: map[string]string{"rack": "a"}}
	const preempted = "worker w; submit a; step a 5; requested w step=5 draining=yes"
	for _, c := range []struct {
		story string
		kind  WorkerKind
		want  int
	}{
		{"worker w", cpu, 0},
		{"submit a; submit b max=12", cpu, 16},
		{"queue q limit=2; submit a queue=q; submit b queue=q; submit c queue=q", cpu, 2},
		{"queue q limit=2; submit a queue=q min=3", cpu, 0},
		{"queue q limit=4; submit a queue=q max=1; submit b queue=q min=4; submit c queue=q", cpu, 3},
		{"submit a where=rack=a", cpu, 0},
		{"submit a where=rack=a; submit b", rack, 8},
		{"submit a where=rack=a", WorkerKind{Device: "cpu", AnyLabels: true}, 4},
		{"worker w; submit a", rack, 3},
		{"worker w; submit a; leader", cpu, 4},
		{"worker v w; slow v w; submit a max=2 unpinned=yes", rack, 0},
		{"submit a unpinned=yes", cpu, 4},
		{preempted, cpu, 4},
		{preempted + "; commit a step=5 pause=yes; gone w", cpu, 4},
		{preempted + "; gone w", WorkerKind{Device: "cpu", Class: "other"}, 0},
	} {
		w := newWorld(t)
		for line := range strings.SplitSeq(c.story, "; ") {
			w.runLine(line)
			w.scheduleUntilQuiet()
		}
		if got := CountWanted(w.now, w.v, DefaultPolicy(), c.kind); got != c.want {
			t.Errorf("%s: %d of %+v are wanted; want %d", c.story, got, c.kind, c.want)
		}
	}
}

func TestWantedIsBounded(t *testing.T) {
	p := simPool{simulation: newSimulation(0), kind: WorkerKind{Device: "cpu"}}
	for len(p.workers) > 0 {
		p.removeWorker(p.workers[0].Id)
	}
	for range 900 {
		p.submit(&logpb.Demand{MinWorkers: 1, MaxWorkers: 12, Needs09: "what.reduction: exact24"}, &simJob{})
	}
	if n := p.countWanted(); n != state.MaxWorkers {
		t.Errorf("%d workers are wanted; want the %d that a cluster can have", n, state.MaxWorkers)
	}
}
