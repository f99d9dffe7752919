package schedule

import (
	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// reviewPresence tells the log which members of a job's gang are absent, if that has changed. A
// member that the leader does not hear becomes absent only when the gang has ended: until then the
// ring may still be training with it.
func (r *reconciler) reviewPresence(c *claim) {
	g := state.Current(c.Job)
	if c.isQueued() || !c.hasEnded() && (len(g.Absent) == 0 || r.settling) {
		return
	}
	change := &logpb.PresenceChanged{JobId: c.Id, Generation: g.Number}
	var losses []history.Line
	var returned []string
	for rank, seated := range g.Members {
		var m member // all members of an intact gang are present
		if c.gang != nil {
			m = c.gang.members[rank]
		}
		switch logged := state.FindAbsence(g, rank); {
		case logged != nil && (m.dead || m.gone && c.hasEnded()):
			change.Absent = append(change.Absent, logged)
		case logged != nil:
			returned = append(returned, seated.WorkerId)
		case m.gone && c.hasEnded():
			a := &logpb.Absence{Rank: int32(rank), SinceMs: r.findLastSign(c, m), Drained: r.wasDrained(c, m)}
			loss := history.Lost(m.WorkerId, r.describeLoss(c.gang, m))
			if a.Drained {
				loss = history.Drained(m.WorkerId)
			}
			change.Absent, losses = append(change.Absent, a), append(losses, loss)
		}
	}
	var event history.Line
	switch {
	case len(losses) == 0 && len(returned) == 0:
		return
	case len(losses) == 0:
		event = history.WorkersBack(returned)
	case c.countMembers() < c.minSize(): // otherwise the next generation follows, and names them
		event = history.WorkersGone(losses)
	}
	change.Text, change.Detail = state.BoundText(event.Text), event.ToLog()
	r.out.Presence = append(r.out.Presence, change)
}

// findLastSign returns when a member was last known to be there, in Unix milliseconds, or 0. If
// this leader has never heard the process, the gang's last recorded step tells, since a step needs
// all members.
func (k *cluster) findLastSign(c *claim, m member) int64 {
	if w := k.v.Workers[m.WorkerId]; w.Incarnation == m.Incarnation {
		return w.Heard.UnixMilli()
	}
	if c.Mark.GetGeneration() == c.gang.Number {
		return c.Mark.TimeMs
	}
	return 0
}

// wasDrained reports whether a member leaves or has left because it was told to. The log remembers
// that when the process has been replaced, or the leader has.
func (k *cluster) wasDrained(c *claim, m member) bool {
	isLeaving := m.draining && m.holding.Culprit != m.WorkerId && k.v.Workers[m.WorkerId].Draining
	return isLeaving || isDrainedAway(c.gang.Generation, m.WorkerId)
}

// isDrainedAway reports whether the log says that a member has left because it was told to.
func isDrainedAway(g *logpb.Generation, worker string) bool {
	return len(g.Absent) > 0 && state.FindAbsence(g, state.RankIn(g, worker)).GetDrained()
}
