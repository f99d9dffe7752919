package dataset

import (
	"cmp"
	"maps"
	"slices"
)

// TrafficSlotMS is the resolution of Traffic. A slot is a time divided by it.
const TrafficSlotMS = 5 * 60 * 1000

const (
	slotsPerDay    = dayMS / TrafficSlotMS
	referenceSlots = 28 * slotsPerDay
	shortestTail   = 3  // slots
	quieter        = 20 // how many times quieter than usual a stray tail is
	strayShare     = 100
)

// Traffic counts the actions of a log over time, to tell where its traffic begins and ends. A few
// rows from a wrong clock must not decide what "now" is. The zero value is an empty log.
//
// The actions at an end of the log are strays if they, together with the pause before them, make a
// stretch that is 20 times quieter than every stretch of that length in the nearest four weeks. So
// the first customer after a night or a weekend is no stray. Strays are at most 1 % of the log, and
// a group of them is at most three actions or a twentieth of an average day.
type Traffic struct{ slots map[int64]*trafficSlot }

type trafficSlot struct{ number, firstMS, lastMS, actions int64 }

// TrafficSpan has the first and the last action that are no strays, and counts the others.
type TrafficSpan struct {
	FirstMS, LastMS int64
	Before, After   int64
}

// Add counts an action at each time.
func (t *Traffic) Add(timesMS ...int64) {
	for _, ms := range timesMS {
		t.AddSlot(ms, ms, 1)
	}
}

// AddSlot counts actions between two times of the same slot.
func (t *Traffic) AddSlot(firstMS, lastMS, actions int64) {
	if t.slots == nil {
		t.slots = map[int64]*trafficSlot{}
	}
	number := firstMS / TrafficSlotMS
	if s := t.slots[number]; s != nil {
		s.firstMS, s.lastMS, s.actions = min(s.firstMS, firstMS), max(s.lastMS, lastMS), s.actions+actions
	} else {
		t.slots[number] = &trafficSlot{number, firstMS, lastMS, actions}
	}
}

// Span returns the zero value for an empty log.
func (t *Traffic) Span() (span TrafficSpan) {
	slots := slices.SortedFunc(maps.Values(t.slots), func(a, b *trafficSlot) int { return cmp.Compare(a.number, b.number) })
	if len(slots) == 0 {
		return span
	}
	last, after := findLastRegular(slots)
	slices.Reverse(slots)
	first, before := findLastRegular(slots)
	return TrafficSpan{first.firstMS, last.lastMS, before, after}
}

// TrafficSpan reads the times of all users, which must be loaded.
func (d *Dataset) TrafficSpan() TrafficSpan {
	var t Traffic
	for u := range d.Users() {
		t.Add(d.User(u).TimeMS...)
	}
	return t.Span()
}

// findLastRegular removes stray tails from the end of sorted slots, the shortest first.
func findLastRegular(slots []*trafficSlot) (_ *trafficSlot, strays int64) {
	sums := make([]int64, len(slots)+1) // of the actions before each slot
	for i, s := range slots {
		sums[i+1] = sums[i] + s.actions
	}
	total := sums[len(slots)]
	from, _ := slices.BinarySearch(sums[1:], total/strayShare+1)
	until, _ := slices.BinarySearch(sums[1:], total-total/strayShare)
	usual, last := newUsualTraffic(slots[from:until+1]), len(slots)-1
	for kept := last - 1; kept >= until; kept-- {
		tail, between := sums[last+1]-sums[kept+1], countSlotsApart(slots[kept], slots[last])-1
		if tail > max(3, usual.countDay()/quieter) {
			break
		}
		if between >= shortestTail && quieter*tail <= usual.countQuietest(between) {
			last = kept
		}
	}
	return slots[last], total - sums[last+1]
}

func countSlotsApart(a, b *trafficSlot) int { return int(max(a.number-b.number, b.number-a.number)) }

// usualTraffic has the number of actions in the last 0, 1, 2, ... slots of a part of the log.
type usualTraffic []int64

func newUsualTraffic(slots []*trafficSlot) usualTraffic {
	last := slots[len(slots)-1]
	u := make(usualTraffic, min(countSlotsApart(slots[0], last)+1, referenceSlots)+1)
	for _, s := range slots {
		if at := countSlotsApart(s, last) + 1; at < len(u) {
			u[at] = s.actions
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

// countQuietest returns the fewest actions in any stretch of this many slots.
func (u usualTraffic) countQuietest(slots int) int64 {
	fewest := u[len(u)-1]
	for i := slots; i < len(u); i++ {
		fewest = min(fewest, u[i]-u[i-slots])
	}
	return fewest
}
