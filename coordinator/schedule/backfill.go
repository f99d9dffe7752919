package schedule

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// The first job in line gets its workers at the latest when enough running jobs have reached their
// time limits. Until then, a later job may use the free workers if its own time limit ends before.

// release says when a gang frees workers of a pool at the latest.
type release struct {
	job     *logpb.Job
	at      time.Time
	workers int
}

// endsBy returns when a job reaches its time limit if it has workers from now on. limited is false
// if the job has no limit.
func (s *scheduler) endsBy(j *logpb.Job) (at time.Time, limited bool) {
	limit := time.Duration(j.Demand.TimeLimitMs) * time.Millisecond
	return s.now.Add(max(0, limit-s.v.Trained[j.Id])), limit > 0
}

// listReleases notes in each pool which gangs with a time limit use its workers, the first to end
// first. It does so once in a decision.
func (s *scheduler) listReleases() {
	if s.releasesKnown {
		return
	}
	s.releasesKnown = true
	var limited []*logpb.Job
	for j := range s.v.State.Jobs() {
		if state.Live(j) && j.Demand.TimeLimitMs > 0 {
			limited = append(limited, j)
		}
	}
	slices.SortStableFunc(limited, func(a, b *logpb.Job) int {
		x, _ := s.endsBy(a)
		y, _ := s.endsBy(b)
		return x.Compare(y)
	})
	for _, j := range limited {
		at, _ := s.endsBy(j)
		for _, m := range state.Current(j).Members {
			w := s.v.State.Worker(m.WorkerId)
			if w == nil || !s.isPresent(s.v.Workers[w.Id]) {
				continue
			}
			for _, z := range s.zonesWith(w) {
				p := z.poolOf[kindOf(w)]
				if last := len(p.releases) - 1; last < 0 || p.releases[last].job != j {
					p.releases = append(p.releases, release{j, at, 0})
				}
				p.releases[len(p.releases)-1].workers++
			}
		}
	}
}

// findTurn finds the end of a running job after which the first job in line has least workers of a
// pool. have is the number that it has already. nil: nobody knows.
func (s *scheduler) findTurn(j *logpb.Job, p *pool, have, least int) *release {
	if j.Demand.Mixed || s.formedLimited {
		return nil // the next decision knows the gangs that this one forms
	}
	s.listReleases()
	for i, r := range p.releases {
		if r.job == j {
			continue
		}
		if have += r.workers; have >= least {
			return &p.releases[i]
		}
	}
	return nil
}

// isOpen reports whether a waiting job may begin with free workers of a pool: no job is first in
// line for them, or the time limit of this one ends before the first one gets its workers.
func (s *scheduler) isOpen(j *logpb.Job, p *pool) bool {
	if p.firstInLine() == "" {
		return true
	}
	if p.first == "" {
		p = p.whole
	}
	at, limited := s.endsBy(j)
	return limited && !j.Demand.Mixed && p.turn != nil && !at.After(p.turn.at)
}

// describeTurn says when the job gets its workers at the latest, if it is first in line and that is
// known.
func (s *scheduler) describeTurn(j *logpb.Job) string {
	var next *release
	for _, p := range s.zoneOf(j).pools {
		if p.first == j.Id && p.turn != nil && (next == nil || p.turn.at.Before(next.at)) {
			next = p.turn
		}
	}
	if next == nil {
		return ""
	}
	at, format := next.at.UTC().Add(time.Minute-1).Truncate(time.Minute), "15:04"
	if at.Sub(s.now) >= 24*time.Hour {
		format = "2006-01-02 15:04"
	}
	return fmt.Sprintf("; job %s ends by %s UTC at the latest", next.job.Id, at.Format(format))
}

// noteWaiting notes why a job waits, and its place among the waiting jobs of its queue.
func (s *scheduler) noteWaiting(j *logpb.Job, why string) {
	place := ""
	if queue := j.Demand.Queue; j.State == logpb.JobState_JOB_STATE_QUEUED {
		s.places[queue]++
		if place = "; " + ordinal(s.places[queue]); queue == "" {
			place += " in the queue"
		} else {
			place += " in queue " + queue
		}
	}
	s.out.Notes[j.Id] = "waiting: " + why + place + s.describeTurn(j)
}

// ordinal returns "1st", "2nd", "3rd", "4th".
func ordinal(n int) string {
	suffix := "th"
	if n/10%10 != 1 && n%10 >= 1 && n%10 <= 3 {
		suffix = []string{"st", "nd", "rd"}[n%10-1]
	}
	return strconv.Itoa(n) + suffix
}
