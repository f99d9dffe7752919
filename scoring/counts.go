package scoring

import (
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
)

// scales is the number of decayed counts of positives with which each kind of features begins.
// Their half-lives are 1, 4, 16, ... 4096 hours, and infinity.
const scales = 8

// The remaining features of an item. All features are log(1 + x), and ages are hours.
const (
	itemRepeats = scales + iota // positives of users who had the item already
	itemOthers                  // actions that are not positive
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
	w := math.Exp2(-float64(ageMS) / (4096 * hourMS))
	for k := scales - 2; k >= 0 && w > negligible; k-- {
		weights[k], w = w, (w*w)*(w*w)
	}
	return weights
}

// negligible counts become 0, because arithmetic on subnormal numbers is slow.
const negligible = 1e-12

// itemCounts counts the actions of all users up to a time, which only moves forward.
type itemCounts struct {
	data     *dataset.Dataset
	positive []bool
	atMS     int64
	sums     [][itemAge]float64
	firstMS  []int64 // by item; never until it has an action
	nextMS   []int64 // by user: no earlier action remains to be counted
	lastUser []int   // by item: the last visitor whose history was found to have it
	visitors int
}

const never = math.MaxInt64

func newItemCounts(d *dataset.Dataset) *itemCounts {
	m := d.Meta()
	return &itemCounts{
		data: d, positive: m.Positive, atMS: m.FirstMS, sums: make([][itemAge]float64, m.Items), lastUser: make([]int, m.Items),
		firstMS: slices.Repeat([]int64{never}, m.Items), nextMS: slices.Repeat([]int64{math.MinInt64}, m.Users),
	}
}

func (c *itemCounts) advance(toMS int64) {
	decay := decayAll(max(0, toMS-c.atMS))
	for i := range c.sums {
		for k, w := range decay {
			if c.sums[i][k] *= w; c.sums[i][k] < negligible {
				c.sums[i][k] = 0
			}
		}
	}
	c.atMS = toMS
	for u, nextMS := range c.nextMS {
		if nextMS <= toMS {
			q := c.data.User(u)
			c.nextMS[u] = c.addUser(&q, nextMS)
		}
	}
}

// addUser counts a user's actions from a time on, and returns the time of the first one left.
func (c *itemCounts) addUser(q *dataset.Sequence, fromMS int64) int64 {
	c.visitors++
	for i, item := range q.Item {
		ms, sums := q.TimeMS[i], &c.sums[item]
		if ms > c.atMS {
			return ms
		}
		isRepeat := c.lastUser[item] == c.visitors
		if c.lastUser[item] = c.visitors; ms < fromMS {
			continue
		}
		if c.firstMS[item] = min(c.firstMS[item], ms); !c.positive[q.Action[i]] {
			sums[itemOthers]++
			continue
		}
		for k, w := range decayAll(c.atMS - ms) {
			sums[k] += w
		}
		if isRepeat {
			sums[itemRepeats]++
		}
	}
	return never
}

func (c *itemCounts) isKnown(item int32) bool { return c.firstMS[item] != never }

func (c *itemCounts) hasRepeats() bool {
	return slices.ContainsFunc(c.sums, func(sums [itemAge]float64) bool { return sums[itemRepeats] > 0 })
}

func (c *itemCounts) appendFeatures(to []float32, item int32) []float32 {
	age := float64(maxAgeHours)
	if c.isKnown(item) {
		age = ageInHours(c.atMS - c.firstMS[item])
	}
	return appendLogs(appendLogs(to, c.sums[item][:]...), age)
}

func appendLogs(to []float32, values ...float64) []float32 {
	for _, x := range values {
		to = append(to, float32(math.Log1p(x)))
	}
	return to
}

// userCounts describes a user's history at a time.
type userCounts struct {
	total [userFeatures]float64
	items []int32 // distinct, the most recent first
	own   [][ownFeatures]float64
	row   map[int32]int // in items and own
}

// countUser ignores the actions after atMS. A pause of an hour ends a visit.
func countUser(q *dataset.Sequence, positive []bool, atMS int64) *userCounts {
	n := q.Past(atMS + 1)
	c := &userCounts{row: make(map[int32]int, min(n, 512))}
	var weights [scales]float64
	for i, item := range slices.Backward(q.Item[:n]) {
		age, isLast := ageInHours(atMS-q.TimeMS[i]), i == n-1
		if isLast {
			c.total[userLastAge] = age
		}
		if isLast || q.TimeMS[i+1]-q.TimeMS[i] >= hourMS {
			c.total[userVisits]++
		}
		if isLast || q.TimeMS[i+1] != q.TimeMS[i] {
			weights = decayAll(atMS - q.TimeMS[i])
		}
		row, found := c.row[item]
		if !found {
			row = len(c.items)
			c.row[item], c.items = row, append(c.items, item)
			c.own = append(c.own, [ownFeatures]float64{ownLastAge: age, ownVisits: c.total[userVisits] - 1})
		}
		own := &c.own[row]
		if own[ownFirstAge] = age; !positive[q.Action[i]] {
			own[ownOthers]++
			continue
		}
		for k, w := range weights {
			own[k] += w
			c.total[k] += w
		}
	}
	c.total[userItems] = float64(len(c.items))
	return c
}

// popularDays is the half-life of a positive's weight in CountPopular.
const popularDays = 3

// CountPopular returns each item's score for a user without a history: log(1 + n), for the decayed
// number n of its positives up to a time.
func CountPopular(d *dataset.Dataset, atMS int64) []float64 {
	m := d.Meta()
	counts, nowMS := make([]float64, m.Items), min(atMS, m.LastMS)
	for u := range m.Users {
		q := d.User(u)
		for i, item := range positivesOf(&q, m.Positive, 0, nowMS) {
			counts[item] += Decay(nowMS-q.TimeMS[i], popularDays)
		}
	}
	for i, n := range counts {
		counts[i] = math.Log1p(n)
	}
	return counts
}
