package coordinator

import (
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// A member becomes slow if it needs more than slowBegins times as long for a shard as the median of
// the others, and stays slow until it needs less than slowEnds times as long. Either must last for
// slowTime, because on a shared machine single steps often take twice as long. The first slowAfter
// steps of a generation do not count, because they allocate memory.
const (
	slowBegins = 1.5
	slowEnds   = 1.25
	slowAfter  = 10
	slowTime   = 10 * time.Second
)

// pace says whether the history calls a member slow, and since when the opposite has been true.
type pace struct {
	slow     bool
	opposite time.Time // zero: the history is right
}

// update takes an observation, and reports whether slow has changed with it.
func (p *pace) update(now time.Time, looksSlow, looksFast bool) bool {
	switch {
	case p.slow && !looksFast || !p.slow && !looksSlow:
		p.opposite = time.Time{}
	case p.opposite.IsZero():
		p.opposite = now
	case now.Sub(p.opposite) >= slowTime:
		*p = pace{slow: !p.slow}
		return true
	}
	return false
}

// onPace notes in the job's history when a member becomes slow and when it has recovered, because
// all other members wait for it in every step. The scheduler does not use this.
func (l *leadership) onPace(j *logpb.Job, p *rpcpb.Progress) error {
	members := state.Current(j).Members
	if len(p.ShardSeconds) != len(members) || len(members) < 2 || p.Step < state.Current(j).ResumeStep+slowAfter {
		return nil
	}
	t := l.trackJob(j.Id)
	if t.paces == nil {
		t.paces = map[string]pace{}
	}
	now, sorted := l.c.cfg.Now(), slices.Sorted(slices.Values(p.ShardSeconds))
	for r, m := range members {
		own := p.ShardSeconds[r]
		usual := medianOfOthers(sorted, own)
		is := t.paces[m.WorkerId]
		if is.update(now, own > slowBegins*usual && usual > 0, own < slowEnds*usual) {
			line := history.WorkerFast(m.WorkerId, p.Step)
			if is.slow {
				line = history.WorkerSlow(m.WorkerId, l.c.fsm.View().Worker(m.WorkerId).GetHost(), p.Step, own, usual)
			}
			if err := l.noteOnce(j.Id, line); err != nil {
				return err
			}
		}
		t.paces[m.WorkerId] = is
	}
	return nil
}

// medianOfOthers returns the upper median of at least two sorted numbers without one of them, own.
func medianOfOthers(sorted []float64, own float64) float64 {
	middle := (len(sorted) - 1) / 2
	if own <= sorted[middle] {
		middle++
	}
	return sorted[middle]
}
