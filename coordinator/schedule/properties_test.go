package schedule

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

var (
	clusters  = flag.Uint64("clusters", 150, "how many random clusters TestProperties plays")
	firstSeed = flag.Uint64("first-seed", 0, "the seed of the first cluster of TestProperties")
	only      = flag.String("property", "", "TestProperties reports only violations of this property")
)

// The properties that TestProperties checks.
const (
	nobodyStarves     = "no job that fits waits for ever"
	noIdleDisturbance = "no gang is disturbed unless another job then trains"
	healthySurvive    = "a healthy job never fails for another job's fault"
	sharesHold        = "guarantees, limits and priorities hold"
	comesToRest       = "without new input, the cluster comes to rest"
	hopelessFail      = "a new job that no worker can train fails"
	makesProgress     = "with enough able workers that reach each other, a step comes within three generations"
	joinsAreCheap     = "a join that fails costs a gang at most one deadline"
	pathsAreProved    = "no gang begins on a path whose fault it could have found"
	gangsArePacked    = "a gang has the fewest machines"
	decisionsAreValid = "the state accepts every command"
)

// failedSeeds have each shown a fault of the scheduler, or of a check.
var failedSeeds = []uint64{
	246, 5899, 9652, // clusters with workers that refuse a job or are cut off
	2198,   // a gang was asked to end for a guarantee, which another job of the queue then used
	2705,   // a gang that ended for a guarantee named another job as the reason
	4016,   // a job took members only after a doubt and an exclusion had ended in a row
	5730,   // the check did not count the workers of a gang that waited for its probes
	9004,   // a join relied on a proof from before a fault
	9168,   // a job that could never fit kept its queue from its guarantee
	788263, // the check did not count the workers that a stalled gang yields
}

func TestFailedSeeds(t *testing.T) {
	for _, seed := range failedSeeds {
		playSeed(t, seed, &tally{})
	}
}

// playSeed plays one cluster. A failure prints the seed and all that has happened.
func playSeed(t *testing.T, seed uint64, total *tally) {
	m := newSimulation(seed)
	m.tally = total
	if m.play(); m.broken != nil {
		t.Fatalf("seed %d violates: %v\n%s\nnotes: %v", seed, m.broken, strings.Join(m.trace, "\n"), m.last.Notes)
	}
}

// TestProperties plays random clusters.
func TestProperties(t *testing.T) {
	n, total := *clusters, tally{}
	if testing.Short() {
		n = min(n, 15)
	}
	for seed := *firstSeed; seed < *firstSeed+n; seed++ {
		playSeed(t, seed, &total)
	}
	t.Logf("%d clusters: %+v", n, total)
	if n >= 100 && (total.Disturbed < int(n)/2 || total.Rewarded < total.Disturbed/4 || total.Refusals < int(n) ||
		total.Progressed < int(n) || total.FailedJoins < int(n)/50) {
		t.Errorf("hardly anything was checked in %d clusters: %+v", n, total)
	}
}

// tally counts what the clusters have exercised.
type tally struct {
	Jobs, Generations, Refusals int
	Disturbed                   int // gangs that were asked to give up members
	Rewarded                    int // of these: the other job has trained before any news
	CheckedAtRest               int // jobs that lack workers, of which none is due to them
	Progressed                  int // checks of makesProgress
	FailedJoins                 int
}

// watch is what the checks remember.
type watch struct {
	*tally
	broken     error
	inputAt    time.Time               // of the last input, or of a fault
	progressAt time.Time               // when a job last ended, or a worker first refused one
	limitAt    time.Time               // when a job last reached its time limit
	askedAt    time.Time               // when a training gang was last asked to regroup
	refusedAt  map[[2]string]time.Time // by job and worker: the first refusal that the leader knows
	debts      []debt
	gaveAt     map[string]time.Time // by job: when it last gave up members
}

// debt is a gang that was disturbed for a job, which must train soon.
type debt struct {
	from, to string
	at       time.Time
}

func (m *simulation) violate(property, format string, args ...any) {
	if m.broken == nil && strings.HasPrefix(property, *only) {
		m.broken = fmt.Errorf("%s: %s", property, fmt.Sprintf(format, args...))
	}
}

// play has four phases. First, input comes in bursts. Then none comes, while some jobs go on for
// ever. Then all jobs end, beside an endless stream of small ones. At last paths break under one
// job.
func (m *simulation) play() {
	for range 3 + m.IntN(8) {
		for range 1 + m.IntN(3) {
			if m.injectInput(); m.oneIn(2) {
				m.tick(false)
			}
		}
		for range m.IntN(70) {
			m.tick(false)
			m.checkDebts()
		}
	}
	if m.faults = nil; m.oneIn(3) {
		m.killWorker(m.workers[0], 1000*time.Hour)
	}
	if m.awaitRest(); m.broken == nil {
		m.checkShares()
		m.awaitEnd()
	}
	if m.broken == nil && m.machines > 0 {
		m.playAlone()
	}
	m.Jobs += len(m.jobs)
}

// awaitEnd lets all jobs end. Small jobs of the lowest priority keep coming in one queue, and must
// not starve the others of that queue, nor those of other queues unless they are guaranteed
// workers.
func (m *simulation) awaitEnd() {
	for _, id := range slices.Sorted(maps.Keys(m.jobs)) {
		m.jobs[id].steps = m.v.Steps[id].Step + 1 + int64(m.IntN(8))
	}
	queue, own := m.queues[m.IntN(len(m.queues))], len(m.jobs)
	for _, streams := range []bool{true, false} {
		isDue := func(j *logpb.Job) bool {
			if j.Demand.Priority < 0 || state.Ended(j) || j.State == logpb.JobState_JOB_STATE_PAUSED {
				return false
			}
			// A job that workers refuse has to try them when they are free.
			truth := m.jobs[j.Id]
			return !streams && (m.fits(j) || m.isHopeless(j)) ||
				m.fits(j) && len(truth.refusers) == 0 && !truth.kills && (j.Demand.Queue == queue || m.quotaOf(queue).GetGuarantee() == 0)
		}
		for ticks := 0; m.broken == nil; ticks++ {
			jobs := slices.Collect(m.s.View().Jobs())
			i := slices.IndexFunc(jobs, isDue)
			if i < 0 {
				break
			}
			if ticks > 300*own {
				property := nobodyStarves
				if !m.fits(jobs[i]) {
					property = hopelessFail
				}
				m.violate(property, "job %s: %s", jobs[i].Id, cmp.Or(m.last.Notes[jobs[i].Id], jobs[i].Reason))
				return
			}
			if streams && !slices.ContainsFunc(jobs[own:], func(j *logpb.Job) bool { return j.State == logpb.JobState_JOB_STATE_QUEUED }) {
				m.submit(&logpb.Demand{MinWorkers: 1, MaxWorkers: 1, Priority: -1, Queue: queue}, &simJob{steps: int64(20 + m.IntN(10))})
				m.sawInput()
			}
			m.tick(true)
			m.checkDebts()
		}
	}
}

func (m *simulation) quotaOf(queue string) *logpb.Quota {
	if q := m.s.View().Queue(queue); q != nil {
		return q.Quotas[0]
	}
	return nil
}

func (m *simulation) limitOf(queue string) int { return int(cmp.Or(m.quotaOf(queue).GetLimit(), 100)) }

// listSuitable returns the living workers with the labels of a job, by the numerics class that it
// may use.
func (m *simulation) listSuitable(j *logpb.Job) map[string][]*simWorker {
	byClass := map[string][]*simWorker{}
	for _, w := range m.workers {
		class := w.NumericsClass
		if j.Demand.Mixed {
			class = ""
		}
		if w.backAt.IsZero() && cmp.Or(j.Demand.Where["rack"], w.Label["rack"]) == w.Label["rack"] && cmp.Or(j.NumericsClass, class) == class {
			byClass[class] = append(byClass[class], w)
		}
	}
	return byClass
}

// listAble is listSuitable without the workers that refuse the job.
func (m *simulation) listAble(j *logpb.Job) (groups [][]*simWorker) {
	for _, workers := range m.listSuitable(j) {
		groups = append(groups, slices.DeleteFunc(workers, func(w *simWorker) bool { return m.refuses(w, j) }))
	}
	return groups
}

// fits reports whether a job could train if there were no other.
func (m *simulation) fits(j *logpb.Job) bool {
	least := int(j.Demand.MinWorkers)
	return least <= m.limitOf(j.Demand.Queue) && slices.ContainsFunc(m.listAble(j), func(able []*simWorker) bool { return len(able) >= least })
}

// isHopeless reports whether all workers refuse a job that could try them all.
func (m *simulation) isHopeless(j *logpb.Job) bool {
	for other := range m.s.View().Jobs() {
		if other != j && state.Live(other) && !m.fits(other) {
			return false // that gang may wait for ever, with workers that the job has not tried
		}
	}
	suitable := m.listSuitable(j)
	for _, workers := range suitable {
		willing := slices.DeleteFunc(slices.Clone(workers), func(w *simWorker) bool { return w.noPrograms && j.Demand.Program })
		if len(willing) < int(j.Demand.MinWorkers) || slices.ContainsFunc(workers, func(w *simWorker) bool { return !m.refuses(w, j) }) {
			return false
		}
	}
	return len(suitable) > 0 && int(j.Demand.MinWorkers) <= m.limitOf(j.Demand.Queue) && m.v.Steps[j.Id].Step == 0
}

// countTraining returns the workers of a queue that are in a generation which they have not left.
func (m *simulation) countTraining(queue string, except *logpb.Job) (n int) {
	for id, k := range m.v.Workers {
		if j := m.s.View().GangOf(id); j != nil && j != except && j.Demand.Queue == queue && k.Attached && k.Holding.Job == j.Id && !k.Holding.Left {
			n++
		}
	}
	return n
}

// checkShares checks at rest that no job lacks workers which are due to it.
func (m *simulation) checkShares() {
	var waiting, growing []*logpb.Job
	for j := range m.s.View().Jobs() {
		switch {
		case state.Ended(j) || j.State == logpb.JobState_JOB_STATE_PAUSED:
		case m.last.Notes[j.Id] == "":
			growing = append(growing, j)
		case m.fits(j) || len(m.jobs[j.Id].refusers) > 0: // the scheduler may think that it fits
			waiting = append(waiting, j)
		}
	}
	slices.SortStableFunc(waiting, compareTurns)
	isOwed := func(j *logpb.Job, need int) bool {
		return m.countTraining(j.Demand.Queue, nil)+need <= int(m.quotaOf(j.Demand.Queue).GetGuarantee())
	}
	for i, j := range slices.Concat(waiting, growing) {
		need := int(j.Demand.MinWorkers)
		if i >= len(waiting) {
			need = min(1, int(j.Demand.MaxWorkers)-len(state.Current(j).Members))
		}
		// A job may have to wait behind those of its queue, and behind others unless it is owed
		// more.
		behind := slices.ContainsFunc(waiting, func(o *logpb.Job) bool {
			if o.Demand.Queue == j.Demand.Queue {
				return slices.Index(waiting, o) < i
			}
			return !isOwed(j, need) || isOwed(o, 1)
		})
		if need == 0 || behind || len(m.jobs[j.Id].refusers) > 0 || m.jobs[j.Id].kills {
			continue
		}
		m.CheckedAtRest++
		for _, able := range m.listAble(j) {
			if due := m.countDue(j, able, isOwed(j, need)); due >= need {
				m.violate(sharesHold, "job %s lacks %d workers, and %d are due to it", j.Id, need, due)
			}
		}
	}
}

// countDue returns how many of these workers a job can certainly have: free ones within its limit,
// spare members of lower priority in its queue, and, if it is owed them, those beyond other queues'
// guarantees: spare members, or one whole gang.
func (m *simulation) countDue(j *logpb.Job, able []*simWorker, owed bool) (n int) {
	room := m.limitOf(j.Demand.Queue) - m.countTraining(j.Demand.Queue, nil)
	given, outside := map[string]int{}, 0 // by job, and by queue
	for _, w := range able {
		o := m.s.View().GangOf(w.Id)
		switch {
		case o == nil:
			outside++
		case o == j || m.last.Notes[o.Id] != "" || len(state.Current(o).Members)-given[o.Id] <= int(o.Demand.MinWorkers):
		case o.Demand.Queue == j.Demand.Queue && o.Demand.Priority < j.Demand.Priority:
			given[o.Id]++
			n++
		case o.Demand.Queue != j.Demand.Queue && owed && m.countTraining(o.Demand.Queue, nil)-given[o.Demand.Queue] > int(m.quotaOf(o.Demand.Queue).GetGuarantee()):
			given[o.Id]++
			given[o.Demand.Queue]++
			outside++
		}
	}
	if owed {
		outside = max(outside, m.countReclaimable(j, able))
	}
	return n + min(room, outside)
}

// countReclaimable returns the most of these workers that are in one training gang of another
// queue, which lies wholly above that queue's guarantee.
func (m *simulation) countReclaimable(j *logpb.Job, able []*simWorker) (most int) {
	byJob := map[string]int{}
	for _, w := range able {
		o := m.s.View().GangOf(w.Id)
		if o == nil || o.Demand.Queue == j.Demand.Queue || m.last.Notes[o.Id] != "" {
			continue
		}
		if q := o.Demand.Queue; m.countTraining(q, o) >= int(m.quotaOf(q).GetGuarantee()) {
			byJob[o.Id]++
			most = max(most, byJob[o.Id])
		}
	}
	return most
}

func (m *simulation) sawInput() { m.inputAt, m.debts = m.now, nil }

func (m *simulation) sawProgress() { m.progressAt = m.now }

func (m *simulation) sawRestart(worker string) {
	m.sawInput()
	maps.DeleteFunc(m.refusedAt, func(key [2]string, _ time.Time) bool { return key[1] == worker })
}

// sawRefusal forgives what was done for the job if this worker had not refused it before.
func (m *simulation) sawRefusal(worker, job string) {
	m.Refusals++
	if _, known := m.refusedAt[[2]string{job, worker}]; known || !m.jobs[job].refusers[worker] {
		return
	}
	if m.refusedAt == nil {
		m.refusedAt = map[[2]string]time.Time{}
	}
	m.refusedAt[[2]string{job, worker}], m.progressAt = m.now, m.now
	m.debts = slices.DeleteFunc(m.debts, func(d debt) bool { return d.to == job })
}

func (m *simulation) sawAsk(j *logpb.Job, ask Ask) {
	if ask.Action != Regroup || m.jobs[j.Id].hurt || slices.ContainsFunc(listIDs(state.Current(j)), func(id string) bool {
		k := m.v.Workers[id]
		return !k.Attached || k.Holding.Job != j.Id || k.Holding.Left
	}) {
		return
	}
	if m.askedAt = m.now; m.v.Steps[j.Id].Generation != ask.Generation {
		m.violate(healthySurvive, "job %s is asked to leave before its first step, which counts for how.max_restarts", j.Id)
	}
	taken := 0
	for _, to := range slices.Sorted(maps.Keys(m.last.Plans)) {
		n := len(slices.DeleteFunc(slices.Clone(m.last.Plans[to].Leavers), func(l Leaver) bool { return l.Job != j.Id }))
		if n == 0 {
			continue
		}
		m.Disturbed++
		m.debts = append(m.debts, debt{j.Id, to, m.now})
		if m.s.View().Job(to).Demand.Queue != j.Demand.Queue {
			taken += n
		}
		for key, at := range m.refusedAt {
			if key[0] == to && m.v.Steps[to].Step == 0 && m.now.Sub(at) < time.Minute {
				m.violate(noIdleDisturbance, "job %s is disturbed for job %s, which %s has just refused", j.Id, to, key[1])
			}
		}
	}
	if q := j.Demand.Queue; taken > 0 && m.countSeated(q)-taken < int(m.quotaOf(q).GetGuarantee()) {
		m.violate(sharesHold, "job %s gives %d workers to other queues, out of the guarantee of its own", j.Id, taken)
	}
}

// countSeated returns the members of a queue's gangs, and the workers that are about to join them.
func (m *simulation) countSeated(queue string) (n int) {
	for _, c := range m.last.Commands {
		if g := c.GetGenerationCreated(); g != nil && m.s.View().Job(g.JobId).Demand.Queue == queue && m.last.Plans[g.JobId].Joiners == nil {
			n += max(0, len(g.Generation.Members)-m.countSeats(m.s.View().Job(g.JobId)))
		}
	}
	for j := range m.s.View().Jobs() {
		if j.Demand.Queue == queue && !state.Ended(j) {
			n += max(len(m.last.Plans[j.Id].Joiners), m.countProbing(j), m.countYielded(j)) + m.countSeats(j)
		}
	}
	return n
}

// countYielded returns the workers that a job lacks, if the last decision has ended a stalled gang
// for it. No plan names these workers.
func (m *simulation) countYielded(j *logpb.Job) int {
	for _, c := range m.last.Commands {
		if c.GetGenerationCreated().GetGeneration().GetYieldsTo() == j.Id {
			return int(j.Demand.MinWorkers) - m.countSeats(j)
		}
	}
	return 0
}

func (m *simulation) countSeats(j *logpb.Job) int {
	if !state.Live(j) {
		return 0
	}
	return len(state.Current(j).Members)
}

// sawGeneration checks a generation that follows what the job has.
func (m *simulation) sawGeneration(j *logpb.Job, g *logpb.Generation) {
	m.Generations++
	var before []string
	if state.Live(j) {
		before = listIDs(state.Current(j))
	}
	joins := slices.ContainsFunc(listIDs(g), func(id string) bool { return !slices.Contains(before, id) })
	if q := j.Demand.Queue; joins && m.countTraining(q, j)+len(g.Members) > m.limitOf(q) {
		m.violate(sharesHold, "with job %s, queue %s exceeds its limit", j.Id, q)
	}
	if !joins && !g.StoreOnly && len(before) == len(g.Members) && !m.jobs[j.Id].hurt && m.now.Sub(m.inputAt) > time.Minute && m.now.Sub(m.progressAt) > 10*time.Second {
		m.violate(noIdleDisturbance, "job %s has regrouped with the same members", j.Id)
	}
	if slices.ContainsFunc(g.Causes, func(d *logpb.Detail) bool { return d.Cause == history.CausePreempted }) {
		if to := m.s.View().Job(g.YieldsTo); to != nil && !j.Demand.Pausable &&
			(to.Demand.Queue == j.Demand.Queue || m.quotaOf(to.Demand.Queue).GetGuarantee() == 0) {
			m.violate(sharesHold, "job %s is paused for job %s, which is not owed its workers", j.Id, to.Id)
		}
		if m.now.Sub(m.gaveAt[j.Id]) < DefaultPolicy().RestTime {
			m.violate(comesToRest, "job %s gives up members twice within its time to rest", j.Id)
		}
		if m.gaveAt == nil {
			m.gaveAt = map[string]time.Time{}
		}
		m.gaveAt[j.Id] = m.now
	}
}

// sawFirstStep pays the debts of a job whose new gang trains.
func (m *simulation) sawFirstStep(j *logpb.Job) {
	before := len(m.debts)
	m.debts = slices.DeleteFunc(m.debts, func(d debt) bool { return d.to == j.Id })
	m.Rewarded += before - len(m.debts)
}

func (m *simulation) checkDebts() {
	for _, d := range m.debts {
		to := m.s.View().Job(d.to)
		if over := state.Ended(to) || to.State == logpb.JobState_JOB_STATE_PAUSED; !over && m.now.Sub(d.at) > 25*time.Second {
			m.violate(noIdleDisturbance, "job %s was disturbed %v ago for job %s, which has no new gang that trains", d.from, m.now.Sub(d.at), d.to)
		}
	}
}

func (m *simulation) sawFailure(j *logpb.Job) {
	m.sawProgress()
	if truth := m.jobs[j.Id]; !truth.kills && !truth.hurt && m.fits(j) || len(truth.refusers) == 0 && !truth.kills && m.fits(j) {
		m.violate(healthySurvive, "job %s: %s", j.Id, j.Reason)
	}
}
