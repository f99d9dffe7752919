package scoring

import (
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
)

const (
	never = math.MaxInt64
	// mostRepeats is how many of one user's repeats of an item are counted.
	mostRepeats = 16
	// itemSlotFeatures are the counts of an item for each slot: a decayed one and a total.
	itemSlotFeatures = 2
)

// itemCounts counts the actions of all users up to a time, which only moves forward. In each count
// except the repeats, a user has only the weight of their newest action on the item. So a robot
// cannot make an item popular.
type itemCounts struct {
	data     *dataset.Dataset
	positive []bool
	types    *ActionTypes
	slots    int
	scale    int // of the decayed counts in bySlot

	atMS    int64
	sums    [][itemAge]float64
	bySlot  [][itemSlotFeatures]float32 // items x slots
	firstMS []int64                     // by item; never until it has an action
	nextMS  []int64                     // by user: no earlier action remains to be counted

	// What addUser has read so far of one user's history.
	traces  []trace
	traceOf []int32 // by item: its place in traces, if the trace there names the item
}

// trace describes one user's earlier actions on an item.
type trace struct {
	item     int32
	repeats  int32
	hasOther bool
	// 1 + the index of the newest positive, and of the newest action of each slot; 0 if none
	positive int32
	bySlot   [mostSlots]int32
}

func newItemCounts(d *dataset.Dataset, types *ActionTypes, scale int) *itemCounts {
	m := d.Meta()
	slots := types.countSlots()
	return &itemCounts{
		data: d, positive: m.Positive, types: types, slots: slots, scale: max(0, scale-1),
		atMS:    m.FirstMS,
		sums:    make([][itemAge]float64, m.Items),
		bySlot:  make([][itemSlotFeatures]float32, m.Items*slots),
		firstMS: slices.Repeat([]int64{never}, m.Items),
		nextMS:  slices.Repeat([]int64{math.MinInt64}, m.Users),
		traceOf: make([]int32, m.Items),
	}
}

func (c *itemCounts) advance(toMS int64) {
	decay := decayAll(max(0, toMS-c.atMS))
	for i := range c.sums {
		for k, w := range decay {
			c.sums[i][k] = dropNegligible(c.sums[i][k] * w)
		}
	}
	for i := range c.bySlot {
		c.bySlot[i][0] = float32(dropNegligible(float64(c.bySlot[i][0]) * decay[c.scale]))
	}
	c.atMS = toMS
	for u, nextMS := range c.nextMS {
		if nextMS <= toMS {
			q := c.data.User(u)
			c.nextMS[u] = c.addUser(&q, nextMS)
		}
	}
}

func dropNegligible(count float64) float64 {
	if count < negligible {
		return 0
	}
	return count
}

// addUser counts a user's actions from a time on, and returns the time of the first one left.
func (c *itemCounts) addUser(q *dataset.Sequence, fromMS int64) int64 {
	c.traces = c.traces[:0]
	for i, item := range q.Item {
		if q.TimeMS[i] > c.atMS {
			return q.TimeMS[i]
		}
		place := int(c.traceOf[item])
		isRepeat := place < len(c.traces) && c.traces[place].item == item
		if !isRepeat {
			place = len(c.traces)
			c.traceOf[item] = int32(place)
			c.traces = append(c.traces, trace{item: item})
		}
		earlier := &c.traces[place]
		if q.TimeMS[i] >= fromMS {
			c.addAction(q, i, earlier, isRepeat)
		}

		action := q.Action[i]
		if c.positive[action] {
			earlier.positive = int32(i + 1)
			if isRepeat {
				earlier.repeats++
			}
		} else if c.types.isCore(action, c.positive) {
			earlier.hasOther = true
		}
		if slot := c.types.slotOf(action); slot != noSlot {
			earlier.bySlot[slot] = int32(i + 1)
		}
	}
	return never
}

// addAction counts action i of a user in place of the user's earlier ones on the same item.
func (c *itemCounts) addAction(q *dataset.Sequence, i int, earlier *trace, isRepeat bool) {
	item, action := q.Item[i], q.Action[i]
	c.firstMS[item] = min(c.firstMS[item], q.TimeMS[i])
	weights := decayAll(c.atMS - q.TimeMS[i])
	weighReplaced := func(number int32) (replaced [scales]float64) {
		if number > 0 {
			replaced = decayAll(c.atMS - q.TimeMS[number-1])
		}
		return replaced
	}

	sums := &c.sums[item]
	if c.positive[action] {
		for k, replaced := range weighReplaced(earlier.positive) {
			sums[k] += weights[k] - replaced
		}
		if isRepeat && earlier.repeats < mostRepeats {
			sums[itemRepeats]++
		}
	} else if c.types.isCore(action, c.positive) && !earlier.hasOther {
		sums[itemOthers]++
	}

	if slot := c.types.slotOf(action); slot != noSlot {
		replaced := weighReplaced(earlier.bySlot[slot])
		counts := &c.bySlot[int(item)*c.slots+slot]
		counts[0] += float32(weights[c.scale] - replaced[c.scale])
		counts[1] += float32(1 - replaced[scales-1])
	}
}

func (c *itemCounts) isKnown(item int32) bool { return c.firstMS[item] != never }

func (c *itemCounts) appendFeatures(to []float32, item int32) []float32 {
	age := float64(maxAgeHours)
	if c.isKnown(item) {
		age = ageInHours(c.atMS - c.firstMS[item])
	}
	return appendLogs(appendLogs(to, c.sums[item][:]...), age)
}

func (c *itemCounts) appendSlotFeatures(to []float32, item int32) []float32 {
	for _, counts := range c.bySlot[int(item)*c.slots:][:c.slots] {
		to = appendLogs(to, float64(counts[0]), float64(counts[1]))
	}
	return to
}

// popularDays is the half-life of a positive's weight in CountPopular.
const popularDays = 3

// CountPopular returns each item's score for a user without a history: log(1 + n), where n counts
// the users with a positive on the item up to a time, each decayed by the age of their newest one.
func CountPopular(d *dataset.Dataset, atMS int64) []float64 {
	m := d.Meta()
	nowMS := skipLoneUser(d, min(atMS, m.LastMS))
	counts := make([]float64, m.Items)
	lastUser := slices.Repeat([]int{-1}, m.Items)
	for u := range m.Users {
		q := d.User(u)
		for i, item := range slices.Backward(q.Item[:q.Past(nowMS+1)]) {
			if m.Positive[q.Action[i]] && lastUser[item] != u {
				lastUser[item] = u
				counts[item] += Decay(nowMS-q.TimeMS[i], popularDays)
			}
		}
	}
	for i, n := range counts {
		counts[i] = math.Log1p(n)
	}
	return counts
}
