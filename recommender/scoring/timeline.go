package scoring

import (
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
)

const (
	momentCount   = 48
	windowsBack   = 16 // the moments lie in so many windows before the cut
	fewestActions = 3  // of a user up to a moment
)

// anchors are the moments at which the relations are fitted. Later moments reuse them.
var anchors = []int{0, 24, 36, 42}

// timeline replays a log up to its cut. At each moment it knows only the actions up to then, and
// the positives of the following window are the targets.
type timeline struct {
	data     *dataset.Dataset // the users of examples and relations; counts have those of Whole
	positive []bool
	endMS    int64
	windowMS int64
	isShort  bool    // the log is too short for the data set's own window
	scale    int     // see Network.Scale
	moments  []int64 // ascending; none if the log has no duration
	firstMS  []int64 // by item: of its first action
	leaveOut bool

	counts    *itemCounts // as of the present moment
	relations *relations
	anchors   int        // that the present moment has passed
	chances   []float64  // of the items as negatives, summed up
	user      userCounts // of the example that is being drawn
}

func newTimeline(d *dataset.Dataset, types *ActionTypes) *timeline {
	m := d.Meta()
	t := &timeline{data: d, positive: m.Positive, endMS: findEnd(d), windowMS: m.EvalEndMS() - m.CutMS}
	t.surveyItems()
	startMS := t.findStart()
	if half := (t.endMS - startMS) / 2; t.windowMS > half || t.windowMS <= 0 {
		t.windowMS, t.isShort = half, true
	}
	for t.scale < scales-2 && hourMS<<(2*t.scale) < t.windowMS {
		t.scale++
	}
	first, last := max(startMS+t.windowMS/2, t.endMS-windowsBack*t.windowMS), t.endMS-t.windowMS/4
	for i := int64(0); i < momentCount && t.windowMS > 0; i++ {
		t.moments = append(t.moments, first+(last-first)*i/(momentCount-1))
	}
	t.counts = newItemCounts(d.Whole(), types, t.scale)
	return t
}

// surveyItems sets firstMS and leaveOut.
func (t *timeline) surveyItems() {
	all := t.data.Whole()
	t.firstMS = slices.Repeat([]int64{never}, all.Meta().Items)
	t.leaveOut = true
	lastUser := slices.Repeat([]int{-1}, len(t.firstMS))
	for u := range all.Users() {
		q := all.User(u)
		for i, item := range q.Item[:q.Past(t.endMS+1)] {
			t.firstMS[item] = min(t.firstMS[item], q.TimeMS[i])
			if lastUser[item] == u && t.positive[q.Action[i]] {
				t.leaveOut = false
			}
			lastUser[item] = u
		}
	}
}

// findStart returns the time at which a hundredth of the users can be examples. Unlike the first
// action, it does not depend on stray timestamps.
func (t *timeline) findStart() int64 {
	times := []int64{t.endMS}
	for u := range t.data.Users() {
		if q := t.data.User(u); q.Past(t.endMS+1) >= fewestActions {
			times = append(times, q.TimeMS[fewestActions-1])
		}
	}
	slices.Sort(times)
	return times[len(times)/100]
}

// appendTargets appends a user's positives in the window after a time, on items known by then.
func (t *timeline) appendTargets(to []int32, q *dataset.Sequence, atMS int64) []int32 {
	for _, item := range positivesOf(q, t.positive, q.Past(atMS+1), min(atMS+t.windowMS, t.endMS)) {
		if t.firstMS[item] <= atMS {
			to = append(to, item)
		}
	}
	return to
}

// listUsers returns, by moment, the users from first up to end who have a history and a target.
// It also returns how many users are in any list.
func (t *timeline) listUsers(first, end int) (byMoment [][]int32, distinct int) {
	byMoment = make([][]int32, len(t.moments))
	var targets []int32
	for u := first; u < end; u++ {
		q, listed := t.data.User(u), 0
		for i, ms := range t.moments {
			if len(q.Item) < fewestActions || q.TimeMS[fewestActions-1] > ms {
				continue
			}
			if targets = t.appendTargets(targets[:0], &q, ms); len(targets) > 0 {
				byMoment[i], listed = append(byMoment[i], int32(u)), 1
			}
		}
		distinct += listed
	}
	return byMoment, distinct
}

// advance moves on to a later moment.
func (t *timeline) advance(moment int) (err error) {
	if passed, _ := slices.BinarySearch(anchors, moment+1); passed > t.anchors {
		t.anchors = passed
		t.counts.advance(t.moments[anchors[passed-1]])
		if t.relations, err = fitRelations(t.data, t.counts, t.scale+1); err != nil {
			return err
		}
	}
	t.counts.advance(t.moments[moment])
	t.sumChances()
	return nil
}

// popularShare of the negatives is drawn by recent popularity, and the rest uniformly.
const popularShare = .7

func (t *timeline) sumChances() {
	c, scale := t.counts, max(0, t.scale-1)
	recent, known, sum := negligible, 0.0, 0.0
	for item := range c.sums {
		if c.isKnown(int32(item)) {
			recent, known = recent+c.sums[item][scale], known+1
		}
	}
	t.chances = append(t.chances[:0], 0)
	for item := range c.sums {
		if c.isKnown(int32(item)) {
			sum += popularShare*c.sums[item][scale]/recent + (1-popularShare)/known
		}
		t.chances = append(t.chances, sum)
	}
}
