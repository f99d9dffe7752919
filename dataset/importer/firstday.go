package importer

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
)

// A data set without a record of daily logs has to show by its actions where it ends. Its cut may
// lie weeks earlier, and its last action may come from a wrong clock.

// activity has the number of users who have acted on each day, by the days since 1970.
type activity map[int64]int

func formatDayNumber(day int64) string {
	return time.UnixMilli(day * dayMS).UTC().Format(time.DateOnly)
}

// findLastDay returns the last day that the old data set has in full or in part. In doubt it
// returns an earlier day, because a log that is added twice gets a warning, and one that is skipped
// would not.
func (g *growth) findLastDay(ctx context.Context) (last int64, _ activity, _ error) {
	var traffic dataset.Traffic
	var ends []int64 // the day of each user's last action
	users := activity{}
	err := g.eachKeptUser(ctx, func(s dataset.Sequence) error {
		traffic.Add(s.ID, s.TimeMS...)
		for i, ms := range s.TimeMS {
			isLast := i == len(s.TimeMS)-1
			if isLast || s.TimeMS[i+1]/dayMS != ms/dayMS {
				users[ms/dayMS]++
			}
			if isLast {
				ends = append(ends, ms/dayMS)
			}
		}
		return nil
	})
	cut := g.old.Meta().CutMS / dayMS
	usual := users.findUsual(cut)
	wrongClocks := max(3, usual/20)
	if err != nil || len(ends) <= wrongClocks {
		return cut, users, err
	}
	slices.Sort(ends)
	last = min(ends[len(ends)-1-wrongClocks], traffic.Span().LastMS/dayMS)
	// More clocks may be wrong. The real end is a busy day, or the part of a day that follows one.
	isBusy := func(day int64) bool { return 2*users[day] >= usual }
	first := slices.Min(slices.Collect(maps.Keys(users))) // the cut may have followed those clocks
	for last > first && !isBusy(last) && (users[last] == 0 || !isBusy(last-1)) {
		last--
	}
	return last, users, nil
}

// findUsual returns the users of a usual day among the last 28 active ones up to a day. It weighs
// each day by its users, so that days with a few strays do not count.
func (a activity) findUsual(until int64) int {
	days := slices.DeleteFunc(slices.Sorted(maps.Keys(a)), func(day int64) bool { return day > until })
	var counts []int
	total := 0
	for _, day := range days[max(0, len(days)-28):] {
		counts = append(counts, a[day])
		total += a[day]
	}
	slices.Sort(counts)
	sum := 0
	for _, n := range counts {
		sum += n
		if 2*sum >= total {
			return n
		}
	}
	return 0
}

// countUsers returns how many users have acted on a day, which is a valid date.
func (a activity) countUsers(date string) int {
	day, _ := time.Parse(time.DateOnly, date)
	return a[day.UnixMilli()/dayMS]
}
