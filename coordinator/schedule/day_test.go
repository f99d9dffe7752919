package schedule

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

const (
	dayPoolSize = 16
	dayIdleTime = 5 * time.Minute
	never       = 1000 * time.Hour
)

// simDay closes the loop between the scheduler and pools that act as deploy/slurm/pool.sh does.
type simDay struct {
	*simulation
	pools    []*dayPool
	job      string
	started  int           // workers so far
	borrowed time.Duration // GPU time so far

	machineSize                      int
	firstFit                         bool
	queueTime, bootTime, prepareTime time.Duration

	class      string // of new workers
	dataIsGone bool
	isBad      func(machine int) bool
}

type dayPool struct {
	kind     WorkerKind
	nextCall time.Time
	pending  []time.Time // when each request gets a GPU
	gpus     []dayGPU
}

type dayGPU struct {
	bootsAt  time.Time  // zero: the GPU is free
	worker   *simWorker // nil while it boots
	prepares bool
}

// newDay returns a cluster without workers. Without statesMax, the pools ask as in version 0.9.
func newDay(seed uint64, statesMax bool, sizes ...int) *simDay {
	d := &simDay{simulation: newSimulation(seed), class: "k", isBad: func(int) bool { return false }}
	d.tally = &tally{}
	d.removeWorkers()
	d.machineSize = 1 << d.IntN(3)
	d.firstFit = !d.oneIn(3)
	d.ownFaults = d.oneIn(2)
	d.queueTime = d.drawSeconds(60)
	d.bootTime = d.drawSeconds(15)
	d.prepareTime = d.drawSeconds(30)
	for i, size := range sizes {
		p := &dayPool{gpus: make([]dayGPU, size), nextCall: d.now.Add(d.drawSeconds(60))}
		p.kind = WorkerKind{Device: "cpu", Labels: map[string]string{"pool": fmt.Sprint("p", i)}}
		if statesMax {
			p.kind.Max = &size
		}
		d.pools = append(d.pools, p)
	}
	return d
}

func (d *simDay) drawSeconds(most int) time.Duration {
	return time.Duration(d.IntN(most+1)) * time.Second
}

func (d *simDay) removeWorkers() {
	for len(d.workers) > 0 {
		(&simPool{simulation: d.simulation}).removeWorker(d.workers[0].Id)
	}
}

func (d *simDay) submitJob(least int) {
	d.job = "job"
	d.jobs[d.job] = &simJob{refusers: map[string]bool{}}
	demand := &logpb.Demand{
		Device: "cpu", Shards: 48, MaxRestarts: 8, KeepCheckpoints: 1,
		MinWorkers: int32(least), MaxWorkers: int32(least + d.IntN(2)*d.IntN(16)), Program: true, Builds: d.oneIn(3),
	}
	d.apply(&logpb.Command{Command: &logpb.Command_JobSubmitted{JobSubmitted: &logpb.JobSubmitted{JobId: d.job, Demand: demand}}})
}

// trainAndPreempt leaves a job with a checkpoint, and empty pools.
func (d *simDay) trainAndPreempt() {
	control := func(action logpb.JobAction) {
		d.apply(&logpb.Command{Command: &logpb.Command_JobControlled{JobControlled: &logpb.JobControlled{JobId: d.job, Action: action}}})
	}
	if d.awaitStep(time.Hour) == never {
		d.violate(nobodyStarves, "the healthy job does not start")
	}
	control(logpb.JobAction_JOB_ACTION_PAUSE)
	for i := 0; i < 100 && state.Live(d.s.View().Job(d.job)); i++ {
		d.advanceDay()
	}
	d.removeWorkers()
	for _, p := range d.pools {
		p.pending = nil
		clear(p.gpus)
	}
	control(logpb.JobAction_JOB_ACTION_RESUME)
	d.borrowed = 0
}

func (d *simDay) changeLeader() {
	d.note("new leader")
	d.v.Since = d.now
	d.v.Lenders = nil
	d.v.Backoffs = nil
	d.v.IdleSince = nil
	d.exclusions = Exclusions{}
}

// awaitStep returns the time until the job's next step, or never if that exceeds the limit.
func (d *simDay) awaitStep(limit time.Duration) time.Duration {
	began := d.now
	for before := d.v.Steps[d.job].Step; d.v.Steps[d.job].Step == before; d.advanceDay() {
		if d.now.Sub(began) >= limit {
			return never
		}
	}
	return d.now.Sub(began)
}

// advanceDay skips to the next moment at which something may happen.
func (d *simDay) advanceDay() {
	step := time.Minute
	if len(d.workers) > 0 {
		step = 10 * time.Second
	}
	held := 0
	for _, p := range d.pools {
		step = min(step, p.nextCall.Sub(d.now))
		for _, at := range p.pending {
			step = min(step, at.Sub(d.now))
		}
		for _, gpu := range p.gpus {
			if !gpu.bootsAt.IsZero() && gpu.worker == nil {
				step = min(step, gpu.bootsAt.Sub(d.now))
			}
		}
		held += len(p.gpus) - len(p.listFree())
	}
	step = max(step, 3*time.Second)
	d.borrowed += time.Duration(held) * step
	d.now = d.now.Add(step - time.Second)
	for _, p := range d.pools {
		d.placeRequests(p)
	}
	d.sawInput()
	if len(d.workers) > 0 || d.busy {
		d.tick(false)
	} else {
		d.now = d.now.Add(time.Second)
	}
	d.exclusions.ForgetOld(d.now, func(string) bool { return false }, func(id string) bool { return d.s.View().Worker(id) == nil })
	for _, p := range d.pools {
		d.followWorkers(p)
		if !d.now.Before(p.nextCall) {
			d.runScript(p)
		}
	}
}

func (p *dayPool) listFree() (free []int) {
	for i, gpu := range p.gpus {
		if gpu.bootsAt.IsZero() {
			free = append(free, i)
		}
	}
	return free
}

// placeRequests gives GPUs to the pending requests that are due, and starts their workers.
func (d *simDay) placeRequests(p *dayPool) {
	p.pending = slices.DeleteFunc(p.pending, func(at time.Time) bool {
		if d.now.Before(at) {
			return false
		}
		free := p.listFree()
		if !d.firstFit {
			free = free[d.IntN(len(free)):]
		}
		p.gpus[free[0]].bootsAt = d.now.Add(d.bootTime)
		return true
	})
	for i := range p.gpus {
		gpu := &p.gpus[i]
		if gpu.bootsAt.IsZero() || d.now.Before(gpu.bootsAt) {
			continue
		}
		if gpu.worker == nil {
			d.started++
			gpu.worker = &simWorker{idleLimit: dayIdleTime, Worker: &logpb.Worker{
				Id: fmt.Sprintf("x%04d", d.started), Device: "cpu", NumericsClass: d.class, Address: ":1", Label: p.kind.Labels,
			}}
			d.workers = append(d.workers, gpu.worker)
			d.startWorker(gpu.worker)
		}
		d.jobs[d.job].refusers[gpu.worker.Id] = d.dataIsGone || d.isBad(i/d.machineSize)
	}
}

// followWorkers frees the GPUs of dismissed workers, and lets preparations take their time.
func (d *simDay) followWorkers(p *dayPool) {
	for i := range p.gpus {
		gpu := &p.gpus[i]
		if gpu.worker == nil {
			continue
		}
		known, runs := d.v.Workers[gpu.worker.Id]
		if known.Asked != "" && !gpu.prepares {
			gpu.worker.readyAt = d.now.Add(d.prepareTime)
		}
		gpu.prepares = known.Asked != ""
		if !runs {
			*gpu = dayGPU{}
		}
	}
}

func (d *simDay) askDemand(p *dayPool) int {
	d.v.Lenders, _ = d.v.Lenders.WithCall(d.now, p.kind)
	d.v.State = d.s.View()
	d.v.Excluded = d.exclusions.Excluded()
	return CountWanted(d.now, d.v, DefaultPolicy(), p.kind)
}

func (d *simDay) runScript(p *dayPool) {
	p.nextCall = p.nextCall.Add(time.Minute)
	running := len(p.gpus) - len(p.listFree())
	missing := max(0, min(d.askDemand(p), len(p.gpus))-running)
	if missing != len(p.pending) {
		d.note("%d workers run, and %d are requested", running, missing)
	}
	for len(p.pending) < missing {
		p.pending = append(p.pending, d.now.Add(d.queueTime+d.drawSeconds(10)))
	}
	p.pending = p.pending[:missing]
}

func (d *simDay) require(t *testing.T, ok bool, format string, args ...any) {
	t.Helper()
	if !ok || d.broken != nil {
		t.Fatalf("%s (%v)\n%s\n%s", fmt.Sprintf(format, args...), d.broken, strings.Join(d.trace[max(0, len(d.trace)-150):], "\n"), d.last.Notes)
	}
}

// forEachDay plays as many clusters as -clusters says.
func forEachDay(play func(seed uint64)) {
	n := *clusters
	if testing.Short() {
		n = min(n, 12)
	}
	for seed := *firstSeed; seed < *firstSeed+n; seed++ {
		play(seed)
	}
}

// TestDayOfAHopelessJob: for a day, a job is too large, lacks its data, or needs another class. On
// some days the leader changes. Then the cause goes away.
func TestDayOfAHopelessJob(t *testing.T) {
	var mostBorrowed float64
	slowest := map[bool]time.Duration{} // by whether a person has retried the job
	forEachDay(func(seed uint64) {
		d := newDay(seed, true, dayPoolSize)
		p := d.pools[0]
		cause := []string{"can provide at most 16", "refused", "its numerics class is other"}[d.IntN(3)]
		if strings.HasPrefix(cause, "can") {
			d.submitJob(dayPoolSize + 1 + d.IntN(8))
		} else {
			d.submitJob(1 + d.IntN(2)*d.IntN(dayPoolSize))
			d.trainAndPreempt()
			d.dataIsGone = cause == "refused"
			if !d.dataIsGone {
				d.class = "other"
			}
		}
		morning := d.drawSeconds(20 * 3600)
		d.awaitStep(morning)
		if d.oneIn(3) {
			d.changeLeader()
		}
		d.require(t, d.awaitStep(24*time.Hour-morning) == never, "seed %d: the job has trained", seed)
		share := 100 * d.borrowed.Hours() / (24 * dayPoolSize)
		mostBorrowed = max(mostBorrowed, share)
		d.require(t, share <= 3, "seed %d: %.1f %% of the day's GPU time was borrowed", seed, share)

		for i := 0; i < 100 && len(d.workers) > 0; i++ {
			d.advanceDay()
		}
		d.schedule()
		d.require(t, strings.Contains(d.last.Notes[d.job], cause), "seed %d: the reason lacks %q", seed, cause)
		d.awaitStep(d.drawSeconds(1800))
		d.dataIsGone = false
		d.class = "k"
		least := int(d.s.View().Job(d.job).Demand.MinWorkers)
		if least > dayPoolSize {
			p.gpus = append(p.gpus, make([]dayGPU, least-dayPoolSize)...)
			p.kind.Max = &least
		}
		retries := d.oneIn(3)
		if retries {
			d.v.Backoffs.End(d.job)
			d.exclusions.RecordRetry(d.now, d.job)
			d.schedule()
			d.require(t, d.askDemand(p) >= least, "seed %d: a retry has not restored the demand", seed)
		}
		took := d.awaitStep(time.Hour)
		slowest[retries] = max(slowest[retries], took)
		d.require(t, took <= 20*time.Minute, "seed %d: the job starts %v after the repair", seed, took)
	})
	t.Logf("at most %.2f %% of the GPU time; the job trains at most %v after the repair, and %v after a retry", mostBorrowed, slowest[false], slowest[true])
}

// TestDayOfAHealthyJob plays each cluster with and without the pools' maximums, and so with and
// without the back-off.
func TestDayOfAHealthyJob(t *testing.T) {
	breakMachines := func(d *simDay) {
		first := d.IntN(2) * d.IntN(4)
		d.isBad = func(machine int) bool { return machine%4 == first }
	}
	interruptStore := func(d *simDay) {
		d.ownFaults = true
		d.dataIsGone = true
		d.awaitStep(2 * time.Minute)
		d.dataIsGone = false
	}
	for _, c := range []struct {
		name    string
		sizes   []int
		least   int // 0: random
		disturb func(*simDay)
	}{
		{"one machine in four refuses", []int{16}, 0, breakMachines},
		{"an outage of two minutes", []int{16}, 0, interruptStore},
		{"both", []int{16}, 0, func(d *simDay) { breakMachines(d); interruptStore(d) }},
		{"two small pools and a new leader", []int{4, 4}, 7, func(d *simDay) { d.awaitStep(d.queueTime); d.changeLeader() }},
	} {
		t.Run(c.name, func(t *testing.T) {
			var latest, slowest time.Duration
			starved := 0
			forEachDay(func(seed uint64) {
				play := func(statesMax bool) (*simDay, time.Duration) {
					d := newDay(seed, statesMax, c.sizes...)
					d.submitJob(cmp.Or(c.least, 1+d.IntN(2)*d.IntN(12)))
					d.trainAndPreempt()
					c.disturb(d)
					return d, d.awaitStep(30 * time.Minute)
				}
				_, before := play(false)
				d, took := play(true)
				d.require(t, took != never && took-before <= longestTrialPause, "seed %d: the job starts after %v, and without a back-off after %v", seed, took, before)
				latest = max(latest, took-before)
				slowest = max(slowest, took)
				if before == never {
					starved++
				}
			})
			t.Logf("all start within %v, at most %v later than without a back-off, where %d wait for over 30 minutes", slowest, latest, starved)
		})
	}
}
