package scoring

import (
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
)

// scales is the number of decayed counts of positives with which each kind of features begins.
// Their half-lives are 1, 4, 16, ... 4096 hours, and infinity.
const scales = 8

// The remaining features of an item. All features are log(1 + x), and ages are hours.
const (
	itemRepeats = scales + iota // positives of users who had the item already
	itemOthers                  // core actions that are not positive; see ActionTypes
	itemAge                     // of the first action
	itemFeatures
)

// The remaining features of an item in a user's history.
const (
	ownOthers = scales + iota
	ownLastAge
	ownVisits // since the last action on the item
	ownFirstAge
	ownFeatures
)

// The remaining features of a user.
const (
	userLastAge = scales + iota
	userItems
	userVisits
	userFeatures
)

// maxAgeHours limits ages, so that a date of 1970 is merely old. An item without any action has
// this age: with 0, it would pass for the freshest news.
const maxAgeHours = 16384

func ageInHours(ageMS int64) float64 { return min(float64(ageMS)/hourMS, maxAgeHours) }

// decayAll returns the weight of an action at each half-life.
func decayAll(ageMS int64) (weights [scales]float64) {
	weights[scales-1] = 1
	w := exp2(-float64(ageMS) / (4096 * hourMS))
	for k := scales - 2; k >= 0 && w > negligible; k-- {
		weights[k], w = w, (w*w)*(w*w)
	}
	return weights
}

// negligible counts become 0, because arithmetic on subnormal numbers is slow.
const negligible = 1e-12

func appendLogs(to []float32, values ...float64) []float32 {
	for _, x := range values {
		to = append(to, float32(log1p(x)))
	}
	return to
}

// userCounts describes a user's history at a time. total and own count only the core types.
type userCounts struct {
	total  [userFeatures]float64
	items  []int32 // distinct, the most recent first
	own    [][ownFeatures]float64
	extras []ownExtras
	row    map[int32]int // in items, own and extras
	marks  []mark
	// logs has the features of own once logsOf has computed them, from the copy in flat.
	logs []float32
	flat []float64
}

// logsOf returns the features of a row of own. Those of all rows together take little longer.
func (c *userCounts) logsOf(row int) []float32 {
	if len(c.logs) == 0 {
		for i := range c.own {
			c.flat = append(c.flat, c.own[i][:]...)
		}
		c.logs = appendManyLogs(c.logs, c.flat)
	}
	return c.logs[row*ownFeatures:][:ownFeatures]
}

// ownExtras is what a user's item has beside its features.
type ownExtras struct {
	hasCore bool
	// newestMS is the time of the newest action that the score counts, or the constant never.
	newestMS int64
	mark     int32 // the first of the item's list in userCounts.marks, or noMark
}

// mark describes a user's actions on one item whose types have the same slot.
type mark struct {
	slot     int
	count    int
	ageMS    int64 // of the newest one
	isNewest bool  // the item has no later action of the user
	next     int32 // mark of the same item, or noMark
}

const (
	noMark       = -1
	markFeatures = 6
)

// describe returns the features that the weights of the mark's slot multiply. The last four are the
// decays of the newest action, with half-lives of 4, 64 and 1,024 hours, and none.
func (m *mark) describe() [markFeatures]float32 {
	decay := decayAll(m.ageMS)
	features := [...]float32{float32(log1p(float64(m.count - 1))), 0, float32(decay[1]), float32(decay[3]), float32(decay[5]), 1}
	if m.isNewest {
		features[1] = 1
	}
	return features
}

// count replaces the counts with those of a history, and ignores its actions after atMS. A pause of
// an hour ends a visit.
func (c *userCounts) count(q *dataset.Sequence, positive []bool, types *ActionTypes, atMS int64) {
	n := q.Past(atMS + 1)
	// Clearing a map takes time for its largest size, so a robot's history must not leave it large.
	if c.row == nil || len(c.row) > 4096 {
		c.row = map[int32]int{}
	}
	clear(c.row)
	*c = userCounts{items: c.items[:0], own: c.own[:0], extras: c.extras[:0], row: c.row, marks: c.marks[:0], logs: c.logs[:0], flat: c.flat[:0]}

	var weights [scales]float64
	var ignored []int32
	laterMS := int64(never) // of the core action that was counted last
	for i, item := range slices.Backward(q.Item[:n]) {
		ms, action := q.TimeMS[i], q.Action[i]
		isCore := types.isCore(action, positive)
		slot := types.slotOf(action)
		if !isCore && slot == noSlot {
			ignored = append(ignored, item)
			continue
		}
		row := c.findRow(item)
		extras := &c.extras[row]
		if extras.newestMS == never {
			extras.newestMS = ms
		}
		if slot != noSlot {
			c.addMark(extras, mark{slot: slot, count: 1, ageMS: atMS - ms, isNewest: ms == extras.newestMS})
		}
		if !isCore {
			continue
		}

		age := ageInHours(atMS - ms)
		if laterMS == never {
			c.total[userLastAge] = age
		}
		if laterMS == never || laterMS-ms >= hourMS {
			c.total[userVisits]++
		}
		if laterMS != ms {
			weights = decayAll(atMS - ms)
		}
		laterMS = ms

		own := &c.own[row]
		if !extras.hasCore {
			extras.hasCore = true
			own[ownLastAge] = age
			own[ownVisits] = c.total[userVisits] - 1
			c.total[userItems]++
		}
		own[ownFirstAge] = age
		if !positive[action] {
			own[ownOthers]++
			continue
		}
		for k := range weights {
			own[k] += weights[k]
			c.total[k] += weights[k]
		}
	}
	for _, item := range ignored { // they are still not new to the user
		c.findRow(item)
	}
}

// findRow adds an item unless the counts have it.
func (c *userCounts) findRow(item int32) int {
	row, found := c.row[item]
	if !found {
		row = len(c.items)
		c.row[item] = row
		c.items = append(c.items, item)
		c.own = append(c.own, [ownFeatures]float64{})
		c.extras = append(c.extras, ownExtras{newestMS: never, mark: noMark})
	}
	return row
}

// addMark counts an action. If a newer action has made a mark in its slot, only the count changes.
func (c *userCounts) addMark(item *ownExtras, m mark) {
	for i := item.mark; i != noMark; i = c.marks[i].next {
		if c.marks[i].slot == m.slot {
			c.marks[i].count++
			return
		}
	}
	m.next = item.mark
	item.mark = int32(len(c.marks))
	c.marks = append(c.marks, m)
}
