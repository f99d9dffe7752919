package gateway

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
)

// lanes is a picture with a row for each worker and a bar for each generation that it trained in.
// The time in which the job was paused or waited, or the worker was gone, stays empty.
type lanes struct {
	Rows  []lane
	Ticks []string // times since the first generation, evenly apart
	More  int      // workers without a row
}

type lane struct {
	Name  string
	Spans []laneSpan
	Lost  []laneSpan // ends of generations for which this worker is blamed
	Pace  string     // in the running generation
}

type laneSpan struct {
	X, Width string
	Text     string
	Odd      bool
}

const maxLanes = 32

// drawLanes returns nil for a job that no worker has trained.
func drawLanes(j *api.Job, now time.Time) *lanes {
	if len(j.Generations) == 0 {
		return nil
	}
	end := now
	if !j.Ended.IsZero() {
		end = j.Ended
	}
	begin := j.Generations[0].Created
	whole := max(end.Sub(begin), time.Millisecond)
	at := func(t time.Time) float64 {
		return plotWidth * min(max(t.Sub(begin).Seconds()/whole.Seconds(), 0), 1)
	}
	l := &lanes{}
	rows := map[string]int{}
	paces := describePaces(j)
	for n, g := range j.Generations {
		until, next := end, api.Generation{}
		if n+1 < len(j.Generations) {
			until, next = j.Generations[n+1].Created, j.Generations[n+1]
		}
		until = cmp.Or(g.Ended, until)
		for rank, id := range g.Members {
			if _, known := rows[id]; !known {
				rows[id] = len(rows)
				l.Rows = append(l.Rows, lane{Name: id})
			}
			row := &l.Rows[rows[id]]
			absence, isAbsent := g.FindAbsence(id)
			x, width := at(g.Created), max(at(cmp.Or(absence.Since, until))-at(g.Created)-1, 1)
			row.Spans = append(row.Spans, laneSpan{
				coordinate(x), coordinate(width), fmt.Sprintf("%s: rank %d of generation %d, from step %d: %s",
					id, rank, g.Number, g.FirstStep, g.Reason), n%2 == 1,
			})
			if lost := (laneSpan{X: coordinate(x + width - 4), Width: "5", Text: next.Reason}); isBlamed(next, id) {
				row.Lost = append(row.Lost, lost)
			} else if isAbsent && !absence.Drained {
				lost.Text = id + " was lost at " + formatDate(absence.Since)
				row.Lost = append(row.Lost, lost)
			}
			if n+1 == len(j.Generations) && rank < len(paces) && j.Ended.IsZero() {
				row.Pace = paces[rank]
			}
		}
	}
	if more := len(l.Rows) - maxLanes; more > 0 {
		l.Rows, l.More = l.Rows[:maxLanes], more
	}
	for i := range 5 {
		l.Ticks = append(l.Ticks, formatDuration(whole*time.Duration(i)/4))
	}
	return l
}

// describePaces says, by rank, which share of a step each member computes. For the rest it waits
// for the slowest member.
func describePaces(j *api.Job) (paces []string) {
	if j.Progress == nil || len(j.Progress.ShardSeconds) < 2 ||
		j.Progress.Generation != j.Generations[len(j.Generations)-1].Number {
		return nil
	}
	slowest := slices.Max(j.Progress.ShardSeconds)
	for _, s := range j.Progress.ShardSeconds {
		if slowest <= 0 {
			return nil
		}
		paces = append(paces, fmt.Sprintf("waits %.0f %%", 100*(1-s/slowest)))
	}
	return paces
}

// followsFault reports whether a generation began because of a fault.
func followsFault(g api.Generation) bool {
	return slices.ContainsFunc(g.Causes, func(c api.Cause) bool { return c.Fault })
}

// isBlamed reports whether a generation began because of a fault of the worker.
func isBlamed(g api.Generation, worker string) bool {
	return slices.ContainsFunc(g.Causes, func(c api.Cause) bool { return c.Fault && c.Worker == worker })
}
