package scoring

import (
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
)

// An untouched item has no action yet, so the network has nothing to read. Its score begins with
// its chance: the share of users' new choices that the log's earlier items won after their debut,
// which is their first action. The towers then decide which users get that share.

const (
	// untouchedColumn is the trend that has the logarithm of an untouched item's chance. The
	// network leaves it at 0, and its gate is always 1.
	untouchedColumn = trendColumns - 1
	// debutWindows is the number of windows before the cut whose debuts are measured.
	debutWindows = 8
	// youth is the part of a window after a debut that is measured. After that, an item's own
	// counts speak for it.
	youth = .25
	// leastTurnover is the share of a catalogue that may be new in any window, even if the log
	// has had no debut for a long time.
	leastTurnover = .01
	// unlistedChance belongs to untouched items that are retired, are no longer new, or have yet to
	// enter the catalogue.
	unlistedChance = 1e-20
	// newDays is how long an item counts as new, unless the data set's window is longer.
	newDays = 14
)

// Debuts describes how the items of a log fared just after their first action.
type Debuts struct {
	Items float64 `json:"items"` // that have their debut in one window
	// Share is the mean share of such an item among the positives on items new to their user.
	Share float64 `json:"share"`
}

// measureDebuts skips the start of the log, where old items have their first action too. One
// imaginary debut of an average item keeps the result defined.
func (t *timeline) measureDebuts() Debuts {
	fromMS := t.endMS
	if len(t.moments) > 0 {
		fromMS = max(t.moments[0], t.endMS-debutWindows*t.windowMS)
	}

	var choices, won float64
	// A choice is a user's first action on an item that gets a positive, then or later.
	chosenBy := slices.Repeat([]int{-1}, len(t.firstMS))
	for u := range t.data.Users() {
		q := t.data.User(u)
		for _, item := range positivesOf(&q, t.positive, 0, t.endMS) {
			chosenBy[item] = u
		}
		for i, item := range q.Item {
			isChoice := chosenBy[item] == u
			chosenBy[item] = -1
			if !isChoice || q.TimeMS[i] <= fromMS {
				continue
			}
			choices++
			// The debut itself proves nothing, since every item that is measured has one.
			sinceMS := q.TimeMS[i] - t.firstMS[item]
			if t.firstMS[item] > fromMS && sinceMS > 0 && float64(sinceMS) <= youth*float64(t.windowMS) {
				won++
			}
		}
	}

	var known, debuts, exposure float64 // exposure is in windows, summed over the debuts
	for _, ms := range t.firstMS {
		if ms == never {
			continue
		}
		known++
		if ms > fromMS {
			debuts++
			exposure += min(youth, float64(t.endMS-ms)/float64(t.windowMS))
		}
	}
	average := Debuts{Items: max(1, leastTurnover*known), Share: 1 / max(1, known)}
	if choices == 0 {
		return average
	}
	windows := float64(t.endMS-fromMS) / float64(t.windowMS)
	return Debuts{
		Items: max(average.Items, debuts/windows),
		Share: (won/choices*windows + youth*average.Share) / (exposure + youth),
	}
}

// listChances returns the chance of each untouched item as of a time, and 0 for the other items.
//
// Only so many items succeed in a window. An untouched item shares that success with its rivals:
// the untouched items that entered the catalogue with or after it, and the items that have had
// their debut while it waited. So neither a mass of dead items nor an old one gets far, and neither
// holds back a later release. The items of the import have all new items as rivals.
func (debuts Debuts) listChances(c *itemCounts, atMS int64) []float32 {
	chances := make([]float32, len(c.firstMS))
	isNew := findNewItems(c.data, atMS, c.atMS)
	var waiting []int32
	var entries, firsts []int64
	for item := range int32(len(chances)) {
		enteredMS, hasEntry := c.data.EnteredMS(item)
		switch {
		case c.isKnown(item):
			firsts = append(firsts, c.firstMS[item])
		case c.data.Retired(item), !isNew(item):
			chances[item] = unlistedChance
		default:
			waiting = append(waiting, item)
			if hasEntry {
				entries = append(entries, enteredMS)
			}
		}
	}
	if len(entries) > 0 {
		slices.Sort(entries)
		slices.Sort(firsts)
	}

	for _, item := range waiting {
		rivals := max(debuts.Items, float64(len(waiting)))
		if enteredMS, hasEntry := c.data.EnteredMS(item); hasEntry {
			rivals = max(debuts.Items, countFrom(entries, enteredMS)) + countFrom(firsts, enteredMS+1)
		}
		chances[item] = float32(max(unlistedChance, debuts.Share*debuts.Items/rivals))
	}
	return chances
}

// findNewItems returns a test for items without actions: has one entered the catalogue by listedMS,
// and recently as of nowMS? If it entered before the oldest action, its own may have been dropped.
func findNewItems(d *dataset.Dataset, listedMS, nowMS int64) func(item int32) bool {
	m := d.Meta()
	earliestMS := max(m.FirstMS, nowMS-max(newDays*dayMS, m.EvalEndMS()-m.CutMS))
	imported := d.Imported()
	return func(item int32) bool {
		if imported != nil && imported.Used.Has(item) {
			return false
		}
		if enteredMS, hasEntry := d.EnteredMS(item); hasEntry {
			return enteredMS >= earliestMS && enteredMS <= listedMS
		}
		return imported != nil && imported.EndMS >= earliestMS
	}
}

// countFrom returns how many of the ascending times are at or after a time.
func countFrom(times []int64, ms int64) float64 {
	earlier, _ := slices.BinarySearch(times, ms)
	return float64(len(times) - earlier)
}

func (l *Learned) isUntouched(item int) bool { return l.chances != nil && l.chances[item] > 0 }

func (l *Learned) trendsOf(item int) []float32 { return l.trends[item*trendColumns:][:trendColumns] }

// placeUntouched gives the untouched items their trends. Each user's gates shift all scores by
// another amount, so these items get the mean trends of what an average user chooses, and move with
// them. The last trend then makes an item's probability equal to its chance.
func (l *Learned) placeUntouched() {
	if slices.Max(l.chances) == 0 {
		return
	}
	var run pass
	run.forward(l.network, &inputs{users: convert[float32](l.network.Means[firstUserFeature:])})
	allGates := run.gatesOf(0, newItems)
	gates := convert[float32](allGates[:trendColumns])

	var known []int
	var scores []float64
	for item := range l.chances {
		if !l.isUntouched(item) {
			known = append(known, item)
			scores = append(scores, float64(DotProduct(gates, l.trendsOf(item))))
		}
	}
	logTotal := 0.0
	if len(scores) > 0 {
		logTotal = logSumExp(scores)
	}
	sums := make([]float64, trendColumns)
	for i, item := range known {
		probability := exp(scores[i] - logTotal)
		for k, trend := range l.trendsOf(item) {
			sums[k] += probability * float64(trend)
		}
	}

	mean := convert[float32](sums)
	level := logTotal - float64(DotProduct(gates, mean))
	for item, chance := range l.chances {
		if chance > 0 {
			copy(l.trendsOf(item), mean)
			l.trendsOf(item)[untouchedColumn] = float32(level + math.Log(float64(chance)))
		}
	}
}
