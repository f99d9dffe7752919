package schedule

import (
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/history"
)

// A job is in one of three phases towards each lender that has stated its maximum.
//
//   - Open: the job asks for all the workers that it could use. The phase ends when a new worker of
//     the lender refuses the job, and no other trains it, is trying it, or has accepted it lately.
//   - Pause: the job asks for no workers, until nextTrial.
//   - Trial: the job asks for one worker, which prepares the job alone. A refusal begins a longer
//     pause. Some trials are wide: they ask for more workers than fit on a bad machine.
//
// In any phase, a worker that accepts or trains the job opens the demand again.

const (
	firstTrialPause   = time.Minute
	longestTrialPause = 15 * time.Minute
	// doublingPauses is the number of pauses before the first one of the longest length.
	doublingPauses = 4
	// wideTrialEvery is the time between wide trials, once the pauses have stopped growing.
	wideTrialEvery = 3 * time.Hour
	// wideTrialWorkers is one more than two machines with eight GPUs hold.
	wideTrialWorkers = 17
	// wideTrialLimit is how long a wide trial waits for further workers after its first refusal.
	wideTrialLimit = 5 * time.Minute
	// acceptanceLife is how long a worker's success outweighs the refusals of other workers.
	acceptanceLife = 15 * time.Minute
)

// Backoffs records how the workers of lenders have answered jobs, by job and then by the lender's
// key. Each decision makes a new value.
type Backoffs map[string]map[string]backoff

// Holds reports whether a job asks some lender for fewer workers because of refusals.
func (all Backoffs) Holds(job string) bool {
	for _, b := range all[job] {
		if !b.isOpen() {
			return true
		}
	}
	return false
}

// End opens the demand of a job. The verdicts stay, so that only new answers can close it again.
func (all Backoffs) End(job string) {
	opened := map[string]backoff{} // a snapshot may share the old map
	for key, b := range all[job] {
		opened[key] = backoff{verdicts: b.verdicts}
	}
	if len(opened) > 0 {
		all[job] = opened
	}
}

// recallsOutage reports whether a job backs off after a refusal that was not the job's fault.
func (all Backoffs) recallsOutage(job string) bool {
	for _, b := range all[job] {
		if !b.isOpen() && b.outage {
			return true
		}
	}
	return false
}

// backoff is the record of one job and one lender. The zero value is open.
type backoff struct {
	pauses    int       // since a worker of the lender last trained the job
	nextTrial time.Time // zero in the open phase
	wide      bool      // describes the trial at nextTrial

	refusals     int       // by new workers, in this phase
	firstRefusal time.Time // in this phase
	last         history.Refusal
	outage       bool // a worker has blamed its own disk or an unreachable store

	verdicts map[string]verdict // by registered worker
}

// verdict is a worker's answer to a job.
type verdict struct {
	refuses bool
	at      time.Time
	// The worker came while the job was backing off, so it need not stay for its idle time.
	late bool
	// The worker has trained another job since, so the verdict does not shorten its stay.
	useful bool
}

// evidence is what one decision sees of a lender's workers, for one job.
type evidence struct {
	trains   bool // a worker trains the job
	accepted bool // a worker has accepted the job since the last decision
	trusted  bool // a worker that has accepted the job lately is still there
	trying   bool // a worker is about to answer
	refusals int  // since the last decision
	running  int  // workers of the lender
}

func (b *backoff) isOpen() bool { return b.nextTrial.IsZero() }

func (b *backoff) isInTrial(now time.Time) bool { return !b.isOpen() && !now.Before(b.nextTrial) }

// countWide returns the size of a wide trial, which also gets past a bad quarter of a large pool.
func countWide(limit int) int { return min(limit, max(wideTrialWorkers, limit/4+1)) }

// countUntried returns for how many more answers a trial waits. limit is the lender's maximum.
func (b *backoff) countUntried(limit int) int {
	if b.wide {
		return countWide(limit) - b.refusals
	}
	return 1 - b.refusals
}

// advancePhase applies the evidence of a decision. since is the start of the leadership.
func (b *backoff) advancePhase(now, since time.Time, limit int, e evidence) {
	switch {
	case e.trains:
		*b = backoff{verdicts: b.verdicts}
		return
	case e.accepted, e.trusted && b.isOpen():
		b.nextTrial = time.Time{}
		b.refusals = 0
		return
	case now.Before(b.nextTrial):
		return
	}
	if b.refusals == 0 {
		b.firstRefusal = now
	}
	b.refusals += e.refusals
	if b.refusals == 0 || e.trying {
		return
	}
	expectsMore := b.countUntried(limit) > 0 && e.running < limit && now.Sub(b.firstRefusal) < wideTrialLimit
	if b.isOpen() || !expectsMore {
		b.beginPause(now, since)
	}
}

func (b *backoff) beginPause(now, since time.Time) {
	b.refusals = 0
	b.pauses++
	if b.pauses <= doublingPauses {
		b.nextTrial = now.Add(firstTrialPause << (b.pauses - 1))
		b.wide = b.pauses%2 == 0
		return
	}
	// All jobs have their later trials at the same times, so that they share the workers.
	next := now.Sub(since).Truncate(longestTrialPause) + longestTrialPause
	b.wide = !b.isOpen() && next/wideTrialEvery > b.nextTrial.Sub(since)/wideTrialEvery
	b.nextTrial = since.Add(next)
}
