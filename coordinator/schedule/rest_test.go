package schedule

import (
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
)

// quietTick is how far the simulation's clock jumps while nothing is under way. A timer of the
// rules acts that much later at most.
const quietTick = 30 * time.Second

// restDeadline returns the last time at which a gang may be asked to regroup. News is an input, a
// fault, the end of a job, or a worker's first refusal of a job. Without news, only the rules' own
// timers can cause a move, and they do so in this order:
//
//  1. A doubt ends, and its job may take members again. Only news begins a doubt.
//  2. An exclusion ends. It may begin again, but each ends once within longestExclusion, so by then
//     all that waits for one has had its turn.
//  3. A gang has rested, and changes. That may let the next gang change, which rests too.
func (m *simulation) restDeadline() time.Time {
	at, exclusions := maxTime(maxTime(m.inputAt, m.progressAt), m.limitAt), time.Duration(0)
	for _, workers := range m.exclusions.Excluded() {
		for _, x := range workers {
			at, exclusions = maxTime(at, x.Doubt), longestExclusion
		}
	}
	at = at.Add(exclusions + quietTick)
	for j := range m.s.View().Jobs() {
		if state.Live(j) {
			at = at.Add(DefaultPolicy().RestTime + quietTick)
		}
	}
	return at
}

// awaitRest plays until all exclusions have ended once more after the deadline.
func (m *simulation) awaitRest() {
	var deadline time.Time
	for ticks := 0; m.broken == nil && ticks < 5000; ticks++ {
		if deadline = maxTime(deadline, m.restDeadline()); m.askedAt.After(deadline) {
			m.violate(comesToRest, "a gang regroups %v after the last timer could cause that", m.askedAt.Sub(deadline))
		}
		if m.now.Sub(deadline) > longestExclusion+2*quietTick && !m.busy {
			return
		}
		m.tick(true)
		m.checkDebts()
	}
	m.violate(comesToRest, "the cluster is busy for ever")
}

func maxTime(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
