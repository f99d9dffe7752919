package impressions

import (
	"maps"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
)

// LabelLeak measures whether the log records a click before the impression that was clicked. The
// ranker would then find its label among the user's last actions. That happens if the two logs have
// different clocks, or if a tracker sends its impressions when the user leaves the page.
//
// An impression counts as early if the user acted on its item during the day before the request,
// but not at the request or during the day after it. Users also return to items, so impressions
// without a label show how often that happens anyway.
type LabelLeak struct {
	Labelled, EarlyLabelled     int64
	Unlabelled, EarlyUnlabelled int64
	// early impressions with a label, by the seconds between the two
	offsets map[int64]int64
}

// addUser counts the impressions of a user.
func (l *LabelLeak) addUser(q *dataset.Sequence, shown []Impression) {
	times := map[int32][]int64{}
	for i, item := range q.Item {
		times[item] = append(times[item], q.TimeMS[i])
	}
	for i := range shown {
		x := &shown[i]
		if x.Labels != 0 && x.Labels&setBits == 0 {
			continue // it may still get a label
		}
		offsetMS, isEarly := measureOffset(times[x.Item], x.TimeMS)
		if x.Labels == 0 {
			l.Unlabelled++
			if isEarly {
				l.EarlyUnlabelled++
			}
			continue
		}
		l.Labelled++
		if isEarly {
			if l.offsets == nil {
				l.offsets = map[int64]int64{}
			}
			l.EarlyLabelled++
			l.offsets[(offsetMS+999)/1000]++
		}
	}
}

// measureOffset returns how long before an early request the user last acted on its item. times has
// an entry for each of the user's actions on that item.
func measureOffset(times []int64, requestMS int64) (offsetMS int64, isEarly bool) {
	next, _ := slices.BinarySearch(times, requestMS)
	if next == 0 || next < len(times) && times[next] < requestMS+dayMS {
		return 0, false
	}
	last := times[next-1]
	isHidden := last == startOfDay(requestMS) // see Packer.appendPast
	return requestMS - last, !isHidden && requestMS-last < dayMS
}

// IsLikely tells whether early actions are common among the impressions with a label, and at least
// twice as common as among the others.
func (l *LabelLeak) IsLikely() bool {
	const leastEarly, leastShare = 10, .1
	share := float64(l.EarlyLabelled) / float64(max(l.Labelled, 1))
	usual := float64(l.EarlyUnlabelled) / float64(max(l.Unlabelled, 1))
	return l.EarlyLabelled >= leastEarly && share >= leastShare+usual && share >= 2*usual
}

// FindOffset returns the least number of seconds that covers a share of the early impressions with
// a label.
func (l *LabelLeak) FindOffset(share float64) (seconds int64) {
	covered := int64(0)
	for _, seconds = range slices.Sorted(maps.Keys(l.offsets)) {
		if covered += l.offsets[seconds]; float64(covered) >= share*float64(l.EarlyLabelled) {
			break
		}
	}
	return seconds
}
