package schedule

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

type scheduler struct {
	now     time.Time
	leased  time.Time // one lease before now
	v       View
	policy  Policy
	out     Decision
	taken   map[string]bool // workers that this decision gives to a job
	have    map[string]int  // by waiting job: how many workers it could have now
	waiting []waitingGang   // in the order of their jobs
	loans   loans           // by which running gangs give up members
	gangs   map[string]gang // by live job; see inspectGang
	steady  map[uint64]int  // by submitted_index: members that need no attention; see isIntact
	lost    []string        // workers in no gang that have been detached for long
	shares  map[shareKey]*share
	last    *share // the newest result of shareOf

	all       *zone            // of all workers
	zones     []*zone          // all comes first
	zoneOfJob map[uint64]*zone // by submitted_index of a job with a how.where
	labelled  map[label][]*zone

	knowing   map[string][]string // by job: free workers that are ready for it or hold its state
	preparing map[string][]string // by job: free workers that are ready for it or will be
	// workers of the previous leader may still attach to this leader
	settling      bool
	releasesKnown bool           // see listReleases
	formedLimited bool           // see findTurn
	places        map[string]int // by queue: waiting jobs so far
	looks         int            // how often the decision looked at a worker, which tests bound
}

// Decide returns what should happen now. First it gives workers to jobs that need them, by
// priority, then by age. Gangs of lower priority give up workers that are missing. Then running
// gangs grow into the workers that are left. Later jobs get no workers of a kind that could serve a
// waiting job.
func Decide(now time.Time, v View, policy Policy) Decision {
	s := newScheduler(now, v, policy)
	s.decide()
	return s.out
}

func newScheduler(now time.Time, v View, policy Policy) *scheduler {
	return &scheduler{
		now: now, leased: now.Add(-policy.WorkerLease), v: v, policy: policy,
		taken: map[string]bool{}, have: map[string]int{},
		zoneOfJob: map[uint64]*zone{}, labelled: map[label][]*zone{}, knowing: map[string][]string{},
		preparing: map[string][]string{}, gangs: map[string]gang{}, steady: map[uint64]int{},
		places: map[string]int{}, shares: map[shareKey]*share{},
		out: Decision{
			Asks: map[string]Ask{}, Notes: map[string]string{}, Blamed: map[string][]Culprit{},
			Prepares: map[string]Preparation{}, Dismissed: map[string]bool{},
		},
	}
}

func (s *scheduler) decide() {
	s.surveyWorkers()
	jobs := s.orderJobs()
	s.planLoans(jobs)
	var steady []*logpb.Job
	for _, j := range jobs {
		switch {
		case s.pauseAtLimit(j):
		case j.State == logpb.JobState_JOB_STATE_QUEUED:
			s.startJob(j)
		case state.Live(j) && !s.tendGang(j):
			steady = append(steady, j)
		}
	}
	s.yieldWorkers()
	for _, j := range steady {
		s.growGang(j)
	}
	for _, id := range s.lost {
		s.addCommand(&logpb.Command{Command: &logpb.Command_WorkerGone{WorkerGone: &logpb.WorkerGone{WorkerId: id}}})
	}
}

// tendGang replaces, ends or asks a gang if that is due. It returns false if the gang trains
// steadily.
func (s *scheduler) tendGang(j *logpb.Job) bool {
	if s.isIntact(j) {
		return s.releaseIdleMembers(j) || s.askForWish(j) || s.askForLoan(j)
	}
	g := s.inspectGang(j)
	lost := g.gone == len(g.members)
	switch {
	case g.left == 0 && !lost:
		return s.regroupIfLostEarly(j, g) || s.releaseIdleMembers(j) || s.askForWish(j) ||
			s.askForLabels(j, g) || s.askForLoan(j)
	case !lost && g.left+g.gone < len(g.members) && s.now.Before(g.firstLeft.Add(s.policy.ReportWait)):
		s.noteReason(j, "a new generation is due; waiting for the reports of all members")
		if g.fault {
			// Members of a complete ring have noticed the loss. Members that still build the ring
			// would wait for their deadline, so the leader tells them.
			s.out.Asks[j.Id] = Ask{g.Number, Regroup, "a member has left"}
		}
		return true
	case j.Wish == logpb.JobAction_JOB_ACTION_CANCEL:
		s.finishJob(j, logpb.JobState_JOB_STATE_CANCELLED, "cancelled")
		return true
	case s.isUnstored(j) && s.keepStateOnOne(j, g):
		return true
	case j.Wish == logpb.JobAction_JOB_ACTION_PAUSE && (lost || !g.fault):
		s.finishJob(j, logpb.JobState_JOB_STATE_PAUSED, pausedText(j))
		return true
	}
	s.regroupGang(j, g)
	return true
}

// askForWish asks a steady gang to pause or cancel if a person wants that.
func (s *scheduler) askForWish(j *logpb.Job) bool {
	switch j.Wish {
	case logpb.JobAction_JOB_ACTION_CANCEL:
		s.out.Asks[j.Id] = Ask{state.Current(j).Number, Cancel, "cancel was requested"}
	case logpb.JobAction_JOB_ACTION_PAUSE:
		s.out.Asks[j.Id] = Ask{state.Current(j).Number, Pause, "pause was requested"}
	default:
		return false
	}
	return true
}

// regroupIfLostEarly asks for a new gang if a member vanished before the first step. Later the ring
// detects losses itself.
func (s *scheduler) regroupIfLostEarly(j *logpb.Job, g gang) bool {
	if g.gone == 0 || s.madeStep(j, g) {
		return false
	}
	s.out.Asks[j.Id] = Ask{g.Number, Regroup, "a member was lost before the first step"}
	return true
}

// madeStep reports whether a gang has made a step since it was formed.
func (s *scheduler) madeStep(j *logpb.Job, g gang) bool {
	done := s.v.Steps[j.Id]
	return done.Generation == g.Number && done.Step > g.ResumeStep ||
		j.GetMark().GetGeneration() == g.Number && j.Mark.Step > g.ResumeStep ||
		slices.ContainsFunc(g.members, func(m member) bool {
			return m.holding.Generation == g.Number && m.holding.Step > g.ResumeStep
		})
}

// startJob creates the first generation of a queued job, if enough workers are idle.
func (s *scheduler) startJob(j *logpb.Job) {
	most, x := s.mostMembers(j), s.shareOf(j)
	if most < int(j.Demand.MinWorkers) { // other queues do not wait for this one
		s.noteWaiting(j, fmt.Sprintf("min %d workers with %s, and queue %s has %d of its limit of %d",
			j.Demand.MinWorkers, j.Demand.Device, x.queue, x.used, x.Limit))
		return
	}
	if s.waitsInLine(j) {
		return
	}
	if state.WaitsForPin(j) {
		s.pinData(j)
		return
	}
	class, pools, free := s.chooseFirstGang(j)
	d := j.Demand
	if free < int(d.MinWorkers) {
		s.waitForWorkers(j, free)
		return
	}
	if free < most && s.settling {
		s.noteReason(j, "a new leader waits for its workers before it starts jobs")
		s.reservePools(j, 0)
		return
	}
	members := s.pickFree(j, most, pools...)
	g := s.newGeneration(j, nil, members, class)
	if s.askOtherVersions(j, g) {
		return
	}
	s.resumeFromStore(j, g)
	g.Reason = fmt.Sprintf("started at %s on %s", describeStart(j, g), joinNames(members))
	s.createGeneration(j, g, members)
}

// askOtherVersions has the workers of other versions prepare before a gang begins with them, and
// reports whether the job waits for that. They may not know all fields of the job, and the first
// gang binds the job to its numerics class.
func (s *scheduler) askOtherVersions(j *logpb.Job, g *logpb.Generation) bool {
	var asked []string
	for _, m := range g.Members {
		if w := s.v.Workers[m.WorkerId]; w.OtherVersion && w.Accepted != j.Id {
			s.out.Prepares[m.WorkerId] = Preparation{j.Id, m.Shards}
			asked = append(asked, m.WorkerId)
		}
	}
	if len(asked) == 0 {
		return false
	}
	for _, m := range g.Members {
		s.takeWorker(m.WorkerId)
	}
	s.noteReason(j, "workers of another version check whether they can train it: %s", joinNames(asked))
	return true
}

// chooseFirstGang returns the numerics class for a job's first gang, the pools from which the gang
// can take its members, and the number of free workers in them. It chooses the class with the most
// free workers, of equal classes the first by name.
func (s *scheduler) chooseFirstGang(j *logpb.Job) (class string, pools []*pool, free int) {
	if j.Demand.Mixed || j.NumericsClass != "" {
		pools = s.poolsFor(j)
		return j.NumericsClass, pools, s.countFree(j, pools...)
	}
	for _, p := range s.zoneOf(j).pools {
		if p.device != j.Demand.Device || !s.isOpen(j, p) {
			continue
		}
		if n := s.countFree(j, p); n > free {
			class, pools, free = p.class, []*pool{p}, n
		}
	}
	return class, pools, free
}

func (s *scheduler) addCommand(c *logpb.Command) {
	c.TimeMs = s.now.UnixMilli()
	s.out.Commands = append(s.out.Commands, c)
}

func (s *scheduler) finishJob(j *logpb.Job, to logpb.JobState, reason string) {
	s.addCommand(&logpb.Command{Command: &logpb.Command_JobFinished{JobFinished: &logpb.JobFinished{JobId: j.Id, State: to, Reason: reason}}})
}

func (s *scheduler) failJob(j *logpb.Job, reason string) {
	s.addCommand(&logpb.Command{Command: &logpb.Command_JobFailed{JobFailed: &logpb.JobFailed{JobId: j.Id, Error: reason}}})
}

func (s *scheduler) createGeneration(j *logpb.Job, g *logpb.Generation, members []string) {
	for _, id := range members {
		s.takeWorker(id)
	}
	s.shareOf(j).used += len(g.Members) - countMembers(j)
	s.formedLimited = s.formedLimited || j.Demand.TimeLimitMs > 0
	g.Reason += mixedClassesWarning(j, g) + s.loopbackWarning(g)
	// A worker that is too old to split segments always encrypts. Its neighbours must, too.
	if g.RingClear = s.policy.ClearRing && len(members) > 1 && g.SplitSegments; g.RingClear {
		g.Reason += "; gradients between machines are not encrypted (--ring-encryption off)"
	}
	s.addCommand(&logpb.Command{Command: &logpb.Command_GenerationCreated{GenerationCreated: &logpb.GenerationCreated{JobId: j.Id, Generation: g}}})
}

func (s *scheduler) noteReason(j *logpb.Job, format string, args ...any) {
	s.out.Notes[j.Id] = fmt.Sprintf(format, args...)
}

func maxMembers(d *logpb.Demand) int { return int(min(d.MaxWorkers, d.Shards)) }

func joinNames(ids []string) string { return strings.Join(ids, ", ") }
