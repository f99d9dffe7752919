package impressions

import (
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/ieee"
)

// Counters are the inputs that a ranker gets from the counts. They are as of a full hour before the
// request, so they have nothing that was unknown then. Labels count only from the next day on,
// because a purchase at noon also labels the impressions of the morning. A label with a window
// counts from the first midnight after that has closed.
//
// An impression has its item's totals, and then its user's. For an hourly encoding, the
// fading counters of both follow, and then the age of the counters and a flag for a new item.

const (
	recentDays = 28 // the window of the recent positive actions
	// So many impressions with the average rates are added to those of an item, and of a user.
	itemWeight = 20
	userWeight = 5

	logTotals    = 3 // positive actions, recent ones, impressions
	fadingOfHalf = 3 // impressions, positive actions, and their ratio
	fadingCount  = fadingOfHalf * len(halfLives)
	mostCounters = 2*(logTotals+dataset.MaxLabels+fadingCount) + 2
)

// NameCounters returns the names of an impression's counters for an hourly encoding.
func NameCounters(labels []string) (names []string) {
	owners := []string{"item", "user"}
	for _, owner := range owners {
		names = append(names, owner+"_positives", fmt.Sprintf("%s_positives_%dd", owner, recentDays), owner+"_impressions")
		for _, label := range labels {
			names = append(names, owner+"_rate_"+label)
		}
	}
	for _, owner := range owners {
		for _, hours := range halfLives {
			for _, what := range []string{"impressions", "positives", "lift"} {
				names = append(names, fmt.Sprintf("%s_%s_%gh", owner, what, hours))
			}
		}
	}
	return append(names, "age_of_counters", "new_item")
}

// owner is the item or the user of an impression.
type owner int

const (
	theItem owner = iota
	theUser
)

// facts is what an owner's counts say at an hour.
type facts struct {
	positives, recent, shown int32
	fadedPositives           faded
	fadedShown               faded
	labelled                 labelTotals
}

func firstRecentHour(hour int32) int32 { return firstHourOfDay(hour) - recentDays*dayHours }

func (f *facts) readShown(t timeline, hour int32) {
	f.shown, f.fadedShown = t.readBefore(hour)
	f.labelled = t.readLabels(hour)
}

// readItem returns no counts for the item -1.
func (c *ItemCounts) readItem(item, hour int32) (f facts) {
	f.readShown(c.shown.timelineOf(item), hour)
	acted := c.acted.timelineOf(item)
	f.positives, f.fadedPositives = acted.readBefore(hour)
	f.recent = f.positives - acted.rowBefore(firstRecentHour(hour))[firstSum]
	return f
}

func (u *User) readFacts(hour int32, positive []bool) (f facts) {
	f.readShown(u.shown, hour)
	q := &u.actions
	firstRecent := q.Past(int64(firstRecentHour(hour)) * hourMS)
	for _, action := range q.Action[:firstRecent] {
		if positive[action] {
			f.positives++
		}
	}
	for i, end := firstRecent, q.Past(int64(hour)*hourMS); i < end; i++ {
		at := hourOfAction(q.TimeMS[i])
		if at >= hour || !positive[q.Action[i]] {
			continue
		}
		f.recent++
		for k, share := range (faded{1, 1}).after(hour - 1 - at) {
			f.fadedPositives[k] += share
		}
	}
	f.positives += f.recent
	return f
}

// counterLayout places the counters of an encoding.
type counterLayout struct {
	rates    []float64 // by label
	isHourly bool
}

func newCounterLayout(e *dataset.Encoding) counterLayout {
	return counterLayout{e.LabelRates, e.IsHourly()}
}

func (c counterLayout) countTotals() int { return logTotals + len(c.rates) }

func (c counterLayout) countAll() int {
	if c.isHourly {
		return 2*(c.countTotals()+fadingCount) + 2
	}
	return 2 * c.countTotals()
}

func (c counterLayout) ageAt() int     { return c.countAll() - 2 }
func (c counterLayout) newItemAt() int { return c.countAll() - 1 }

// listItemCounters returns the indices of the counters that describe an impression's item.
func (c counterLayout) listItemCounters() (indices []int) {
	for k := range c.countTotals() {
		indices = append(indices, k)
	}
	if !c.isHourly {
		return indices
	}
	for k := range fadingCount {
		indices = append(indices, 2*c.countTotals()+k)
	}
	return append(indices, c.newItemAt())
}

// eachCounter calls use with the index and the unscaled value of each of an owner's counters.
func (c counterLayout) eachCounter(o owner, f *facts, use func(i int, x float64)) {
	at, weight := int(o)*c.countTotals(), [...]float64{theItem: itemWeight, theUser: userWeight}[o]
	for k, n := range [logTotals]int32{f.positives, f.recent, f.shown} {
		use(at+k, logOfCount(float64(n)))
	}
	for l, average := range c.rates {
		use(at+logTotals+l, f.labelled.smoothRate(l, weight, average))
	}
	if !c.isHourly {
		return
	}
	at = 2*c.countTotals() + int(o)*fadingCount
	for k := range halfLives {
		shown, positives := float64(f.fadedShown[k]), logOfCount(float64(f.fadedPositives[k]))
		use(at, logOfCount(shown))
		use(at+1, positives)
		// against the actions of an average owner
		use(at+2, positives-logOfCount(float64(shown*c.rates[0])))
		at += fadingOfHalf
	}
}

func logOfCount(n float64) float64 {
	if n == 0 {
		return 0
	}
	return ieee.Log(1 + n)
}

// labelTotals has the counts from which an owner's rates of labels are computed on one day.
type labelTotals struct {
	timeline
	midnight  int32
	beforeDay []int32 // the impressions before midnight, and those with each label
}

func (t timeline) readLabels(hour int32) labelTotals {
	return labelTotals{t, firstHourOfDay(hour), t.rowBefore(firstHourOfDay(hour))[firstSum:]}
}

// smoothRate adds weight impressions with an average rate to the owner's own.
func (t *labelTotals) smoothRate(label int, weight, average float64) float64 {
	sums := t.beforeDay
	if windows := t.of.windowHours; windows != nil {
		sums = t.rowBefore(t.midnight - windows[label])[firstSum:]
	}
	return (float64(sums[1+label]) + float64(weight*average)) / (float64(sums[0]) + weight)
}

// measureAge returns the unscaled counter for the time from the counters to a request.
func measureAge(ms int64) float64 { return logOfCount(float64(min(max(ms, 0), maxAgeMS)) / hourMS) }

// counterKnee is the scaled counter, in standard deviations, beyond which softenCounter acts.
const counterKnee = 8

// softenCounter lets a scaled counter grow beyond the knee only as a square root. A ranker that
// continues another keeps its scales, so the counts of later weeks can be dozens of deviations
// away. They must not swamp the network, which must still tell them apart.
func softenCounter(x float32) float32 {
	beyond := math.Abs(float64(x)) - counterKnee
	if beyond <= 0 {
		return x
	}
	softened := counterKnee + math.Sqrt(beyond+.25) - .5 // with a slope of 1 at the knee
	return float32(math.Copysign(softened, float64(x)))
}

func scaleCounter(x float64, s dataset.Scale) float32 { return float32((x - s.Mean) / s.Deviation) }

// coverCounter keeps the scaled counter i within a coverage, which may be nil.
func coverCounter(c *dataset.Coverage, i int, x float32) float32 {
	if c == nil {
		return x
	}
	if !c.IsLinear {
		x = softenCounter(x)
	}
	return max(c.Counters[i][0], min(x, c.Counters[i][1]))
}
