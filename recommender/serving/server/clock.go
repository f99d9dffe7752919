package server

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
)

// Clock says when a request without a time happens. Only the ranker has a clock: it reads the age
// of each action, whereas retrieval embeds a user as of the newest action.
type Clock string

// The clocks.
const (
	// DataClock stands at the as-of time, or at the user's newest action if that is later. It suits
	// an old log, in which the wall clock would make all actions years old.
	DataClock Clock = "data"
	// WallClock is the present time.
	WallClock Clock = "wall"
	// AutoClock is WallClock for a data set that ended less than 30 days before it was loaded, and
	// otherwise DataClock.
	AutoClock Clock = "auto"
)

const liveAgeMS = 30 * dayMS

// setClock chooses the clock of a catalogue that is being loaded.
func (s *server) setClock(c *catalogue) {
	nowMS := s.now().UnixMilli()
	c.endMS = min(c.asOfMS, c.users.Meta().LastMS, nowMS)
	if !c.ranks {
		return
	}
	c.clock = cmp.Or(s.Clock, DataClock)
	if c.clock == AutoClock {
		c.clock = DataClock
		if nowMS-c.endMS < liveAgeMS {
			c.clock = WallClock
		}
	}
	s.Log.Info("chose the ranker's clock for requests without time_ms", "clock", c.clock, "data_ends", time.UnixMilli(c.endMS).UTC())
}

// timeRanking sets the time of a query's ranking, and the past that the ranker reads. stored has
// the user's actions from the data set, and q.history also has the added ones.
//
// The ranker sees only actions before that time. It is after all added actions, so a client whose
// clock is late loses none. But it may be before actions of the data set, which replays a request
// of the past.
func (c *catalogue) timeRanking(q *query, r *Request, stored dataset.Sequence, added []addedAction, nowMS int64) {
	q.past = q.history
	q.timeMS = c.timeOf(&q.past) + 1
	if !c.ranks {
		return
	}
	newestMS := c.timeOf(&stored)
	q.timeMS = newestMS + 1
	isRunning := r.TimeMS != 0 || c.clock == WallClock
	if isRunning {
		q.timeMS = cmp.Or(r.TimeMS, max(nowMS, q.timeMS))
		newestMS = q.timeMS
	}
	added = slices.Clone(added)
	for i := range added {
		a := &added[i]
		if a.timeMS == 0 {
			a.timeMS = newestMS
			if isRunning && a.arrivedMS != 0 {
				a.timeMS = min(a.arrivedMS, newestMS)
			}
			a.timeMS = c.avoidMidnight(a.timeMS)
		}
		newestMS = max(newestMS, a.timeMS)
		q.timeMS = max(q.timeMS, a.timeMS+1)
	}
	q.past = c.appendActions(stored, added)
}

// avoidMidnight moves a time that the server has chosen for an action past midnight. There,
// dataset.Packer would take it for a mere date, and hide the action for the rest of the day.
func (c *catalogue) avoidMidnight(timeMS int64) int64 {
	if timeMS%dayMS == 0 && c.meta.Ranking.Tables != nil {
		return timeMS + 1
	}
	return timeMS
}

// checkTime checks the field time_ms of a request or an action.
func (c *catalogue) checkTime(timeMS int64) error {
	latest := max(c.asOfMS, time.Now().UnixMilli()) + dayMS
	if timeMS < 0 || timeMS > latest {
		return badRequest("time_ms is %d: want milliseconds since 1970, up to tomorrow (%d)", timeMS, latest)
	}
	if timeMS != 0 && timeMS < c.meta.FirstMS/100 {
		year := time.UnixMilli(timeMS).UTC().Year()
		return badRequest("time_ms is %d, which is in %d: want milliseconds since 1970, not seconds", timeMS, year)
	}
	return nil
}
