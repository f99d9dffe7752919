package state

import (
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// A generation stays a job's current one until the next one begins, which may take days if its
// workers are gone. The members keep their seats meanwhile, since they may come back with the
// newest state. So the generation lists its absent members, and whatever counts or shows workers
// leaves them out.

// GangEndsVersion is the version of the log from which a generation records when its job was left
// without a gang.
const GangEndsVersion = 13

// FindAbsence returns the absence of the member with this rank, or nil. g may be nil.
func FindAbsence(g *logpb.Generation, rank int) *logpb.Absence {
	i, found := slices.BinarySearchFunc(g.GetAbsent(), rank, func(a *logpb.Absence, rank int) int { return int(a.Rank) - rank })
	if !found {
		return nil
	}
	return g.Absent[i]
}

// CountPresent returns how many workers the job has now.
func CountPresent(j *logpb.Job) int {
	if !Live(j) {
		return 0
	}
	return len(Current(j).GetMembers()) - len(Current(j).GetAbsent())
}

// IsStalled reports whether the job's gang has lost members, and no other gang has replaced it yet.
func IsStalled(j *logpb.Job) bool { return Live(j) && len(Current(j).GetAbsent()) > 0 }

// IsAbsent reports whether the worker has a seat in the job's newest generation, but is gone.
func IsAbsent(j *logpb.Job, worker string) bool {
	g := Current(j)
	return len(g.GetAbsent()) > 0 && FindAbsence(g, RankIn(g, worker)) != nil
}

// changePresence replaces the absences of the job's gang.
func (s *State) changePresence(j *logpb.Job, at stamp, c *logpb.PresenceChanged) error {
	if err := requireCurrent(j, c.Generation); err != nil {
		return fmt.Errorf("change presence: %w", err)
	}
	g, absent := Current(j), make([]*logpb.Absence, len(c.Absent))
	for i, a := range c.Absent {
		if absent[i] = FindAbsence(g, int(a.Rank)); absent[i] == nil {
			// What has been counted stays, so an absence begins no earlier.
			since := max(min(a.SinceMs, at.ms), s.view.countedMs, g.CreatedMs)
			absent[i] = &logpb.Absence{Rank: a.Rank, SinceMs: since, Drained: a.Drained}
		}
	}
	g.Absent = absent
	if c.Text != "" {
		addEvent(j, at, lineOf(c.Detail, c.Text))
	}
	return nil
}

// recordGangEnd writes the time into the generation of a job that a command has left without a
// gang. No view has the new version of the job yet.
func (s *State) recordGangEnd(old, j *logpb.Job, nowMs int64) {
	if gangNumber(old) != 0 && !Live(j) && s.view.logVersion >= GangEndsVersion {
		Current(j).EndedMs = nowMs
	}
}

func checkAbsences(g *logpb.Generation) error {
	previous := int32(-1)
	for _, a := range g.Absent {
		if a.GetRank() <= previous || int(a.GetRank()) >= len(g.Members) {
			return fmt.Errorf("absent rank %d after %d, of %d members", a.GetRank(), previous, len(g.Members))
		}
		previous = a.GetRank()
	}
	return nil
}
