package dataset

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// TrafficSlotMS is the resolution of Traffic. A slot is a time divided by it.
const TrafficSlotMS = 5 * 60 * 1000

const (
	slotsPerDay    = dayMS / TrafficSlotMS
	slotsPerHour   = slotsPerDay / 24
	referenceSlots = 28 * slotsPerDay
	shortestPause  = 3  // slots
	quieter        = 20 // how many times quieter than usual a stray tail is
	strayShare     = 100
	holidaySlots   = 4 * slotsPerDay // by which a regular pause of a day or more may grow
)

// Traffic counts the actions of a log over time, to tell where its traffic begins and ends. A few
// rows from a wrong clock must not decide what "now" is. The zero value is an empty log.
//
// The actions at an end of the log are strays if all of this holds, compared with the four weeks
// beside them. A user who is alone in some slots counts as one action, as a wrong clock would.
//
//   - They follow a pause, and every earlier stretch of that length had at least 20 actions. So the
//     first customer after a night or a weekend is no stray, even if holidays lengthen the weekend.
//   - They are at most 1 % of the log, and at most three or a twentieth of an average day.
//   - No hour of them has more than three actions or a twentieth of the busiest hour. So traffic
//     that resumes after an outage is no stray.
type Traffic struct{ slots map[int64]*TrafficSlot }

// TrafficSlot describes actions in one slot.
type TrafficSlot struct {
	FirstMS, LastMS, Actions int64
	User                     string // who made all of them; empty: several users
}

// TrafficSpan has the first and the last action that are no strays, and counts the others.
type TrafficSpan struct {
	FirstMS, LastMS int64
	Before, After   int64
}

// Add counts an action of a user at each time.
func (t *Traffic) Add(user string, timesMS ...int64) {
	for len(timesMS) > 0 {
		ms := timesMS[0]
		equal := 1 // all lines of a basket have one time
		for equal < len(timesMS) && timesMS[equal] == ms {
			equal++
		}
		t.AddSlot(TrafficSlot{ms, ms, int64(equal), user})
		timesMS = timesMS[equal:]
	}
}

// AddSlot counts several actions at once.
func (t *Traffic) AddSlot(more TrafficSlot) {
	if t.slots == nil {
		t.slots = map[int64]*TrafficSlot{}
	}
	s := t.slots[more.FirstMS/TrafficSlotMS]
	if s == nil {
		s = &TrafficSlot{more.FirstMS, more.LastMS, 0, strings.Clone(more.User)}
		t.slots[more.FirstMS/TrafficSlotMS] = s
	}
	s.FirstMS, s.LastMS, s.Actions = min(s.FirstMS, more.FirstMS), max(s.LastMS, more.LastMS), s.Actions+more.Actions
	if s.User != more.User {
		s.User = ""
	}
}

// Span returns the zero value for an empty log.
func (t *Traffic) Span() (span TrafficSpan) {
	slots := slices.SortedFunc(maps.Values(t.slots), func(a, b *TrafficSlot) int { return cmp.Compare(a.FirstMS, b.FirstMS) })
	if len(slots) == 0 {
		return span
	}
	last, after := findLastRegular(slots)
	slices.Reverse(slots)
	first, before := findLastRegular(slots)
	return TrafficSpan{first.FirstMS, last.LastMS, before, after}
}

// TrafficSpan reads the times of all users, which must be loaded.
func (d *Dataset) TrafficSpan() TrafficSpan {
	var t Traffic
	for u := range d.Users() {
		s := d.User(u)
		t.Add(s.ID, s.TimeMS...)
	}
	return t.Span()
}

// findLastRegular finds the longest tail of strays at the end of sorted slots.
func findLastRegular(slots []*TrafficSlot) (_ *TrafficSlot, strays int64) {
	sums := make([]int64, len(slots)+1) // of the actions before each slot
	for i, s := range slots {
		sums[i+1] = sums[i] + s.Actions
	}
	total := sums[len(slots)]
	from, _ := slices.BinarySearch(sums[1:], total/strayShare+1)
	until, _ := slices.BinarySearch(sums[1:], total-total/strayShare)
	last, users := len(slots)-1, map[string]bool{}
	weights, hourEnd := make([]int64, len(slots)+1), len(slots) // of the tail from each slot on
	var busiest int64
	for first := len(slots) - 1; first > until; first-- {
		s := slots[first]
		if weights[first] = weights[first+1]; s.User == "" {
			weights[first] += s.Actions
		} else if !users[s.User] {
			weights[first], users[s.User] = weights[first]+1, true
		}
		for countSlotsApart(s, slots[hourEnd-1]) >= slotsPerHour {
			hourEnd--
		}
		busiest = max(busiest, weights[first]-weights[hourEnd])
		pause := countSlotsApart(slots[first-1], s) - 1
		if pause < shortestPause {
			continue
		}
		usual := newUsualTraffic(slots[from:first])
		quietest, _ := usual.countExtremes(pause)
		if pause > slotsPerDay {
			if fewest, _ := usual.countExtremes(max(slotsPerDay, pause-holidaySlots)); fewest == 0 {
				continue
			}
		}
		_, peak := usual.countExtremes(slotsPerHour)
		if quietest >= quieter && weights[first] <= max(3, usual.countDay()/quieter) && busiest <= max(3, peak/quieter) {
			last = first - 1
		}
	}
	return slots[last], total - sums[last+1]
}

func countSlotsApart(a, b *TrafficSlot) int {
	apart := a.FirstMS/TrafficSlotMS - b.FirstMS/TrafficSlotMS
	return int(max(apart, -apart))
}

// usualTraffic has the number of actions in the last 0, 1, 2, ... slots of a part of the log.
type usualTraffic []int64

func newUsualTraffic(slots []*TrafficSlot) usualTraffic {
	last := slots[len(slots)-1]
	u := make(usualTraffic, min(countSlotsApart(slots[0], last)+1, referenceSlots)+1)
	for _, s := range slots[max(0, len(slots)-referenceSlots):] {
		if at := countSlotsApart(s, last) + 1; at < len(u) {
			u[at] = s.Actions
		}
	}
	for i := range u[1:] {
		u[i+1] += u[i]
	}
	return u
}

func (u usualTraffic) countDay() int64 {
	return u[len(u)-1] * slotsPerDay / int64(max(len(u)-1, slotsPerDay))
}

// countExtremes returns the fewest and the most actions in any stretch of this many slots.
func (u usualTraffic) countExtremes(slots int) (fewest, most int64) {
	fewest, slots = u[len(u)-1], min(slots, len(u)-1)
	for i := slots; i < len(u); i++ {
		fewest, most = min(fewest, u[i]-u[i-slots]), max(most, u[i]-u[i-slots])
	}
	return fewest, most
}
