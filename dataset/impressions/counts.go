package impressions

import (
	"cmp"
	"context"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
)

// ItemCounts has how often each item was shown and acted on, up to any hour.
type ItemCounts struct {
	shown, acted *timelines
	hourlyFromMS int64 // before it, they know only the start of each day
	untilMS      int64 // see dataset.Archive.CountedUntilMS
}

// CountItems reads the counts of all items. They serve the requests from firstRequestMS on by the
// hour, and earlier ones by the day, which takes far less memory.
func (l *Log) CountItems(ctx context.Context, firstRequestMS int64) (*ItemCounts, error) {
	c := &ItemCounts{hourlyFromMS: startOfDay(firstRequestMS - maxAgeMS)}
	c.shown = l.newShown(0, l.meta.Items, c.hourlyFromMS)
	c.acted = newTimelines(0, l.meta.Items, 1, c.hourlyFromMS)
	return c, l.nameData(l.form.countItems(ctx, c))
}

// newShown returns timelines for the impressions of some owners. The rates of labels reach back by
// their windows, and need single hours there too.
func (l *Log) newShown(first, end int, hourlyFromMS int64) *timelines {
	var hours []int32
	longest := int64(0)
	for _, ms := range l.ranking.ListWindows() {
		hours, longest = append(hours, int32((ms+hourMS-1)/hourMS)), max(longest, ms+hourMS)
	}
	t := newTimelines(first, end, 1+l.columns.labels, hourlyFromMS-longest)
	t.windowHours = hours
	return t
}

// UserCounts has how often some users were shown items, up to any hour.
type UserCounts struct{ shown *timelines }

// CountUsers loads some users, and reads their counts for the same times as those of the items.
func (l *Log) CountUsers(ctx context.Context, users dataset.UserRange, like *ItemCounts) (UserCounts, error) {
	c := UserCounts{l.newShown(users.From, users.To, like.hourlyFromMS)}
	if users.From >= users.To {
		return c, nil
	}
	if err := l.data.Load(ctx, users.From, users.To); err != nil {
		return c, err
	}
	return c, l.nameData(l.form.countUsers(ctx, users, c.shown))
}

// CountAllUsers is CountUsers for everybody.
func (l *Log) CountAllUsers(ctx context.Context, like *ItemCounts) (UserCounts, error) {
	all := UserCounts{l.newShown(0, 0, like.hourlyFromMS)}
	for _, users := range l.meta.ListUserRanges() {
		some, err := l.CountUsers(ctx, users, like)
		if err != nil {
			return all, err
		}
		all.shown.rows = append(all.shown.rows, some.shown.rows...)
	}
	return all, nil
}

// User has the counts of one user.
type User struct {
	shown   timeline
	actions dataset.Sequence
}

// FindUser returns the counts of a user, given the user's actions in the data set. A user whom the
// data set lacks has the number -1, and no actions.
func (c UserCounts) FindUser(number int32, actions dataset.Sequence) User {
	return User{c.shown.timelineOf(number), actions}
}

// isKnown tells whether an item was shown or acted on before an hour.
func (c *ItemCounts) isKnown(item, hour int32) bool {
	return c.acted.timelineOf(item).beginsBefore(hour) || c.shown.timelineOf(item).beginsBefore(hour)
}

// MostShown returns the n items with the most impressions before a time, the most shown one first.
func (c *ItemCounts) MostShown(n int, timeMS int64) []int32 {
	var items []int32
	shown := make([]int32, len(c.shown.rows))
	for i := range int32(len(shown)) {
		if shown[i], _ = c.shown.timelineOf(i).readBefore(hourOf(timeMS)); shown[i] > 0 {
			items = append(items, i)
		}
	}
	slices.SortStableFunc(items, func(a, b int32) int { return cmp.Compare(shown[b], shown[a]) })
	return items[:min(n, len(items))]
}

// CountShown returns the impressions of some items before a time.
func (l *Log) CountShown(ctx context.Context, ids []string, timeMS int64) ([]float64, error) {
	counts, err := l.CountItems(ctx, timeMS)
	if err != nil {
		return nil, err
	}
	shown := make([]float64, len(ids))
	for own, id := range ids {
		if item, found := l.items()[id]; found {
			count, _ := counts.shown.timelineOf(item).readBefore(hourOf(timeMS))
			shown[own] = float64(count)
		}
	}
	return shown, nil
}

// AppendRates appends the share of an item's impressions with each label, before the day of a time.
// Each is drawn towards its average.
func (c *ItemCounts) AppendRates(rates []float32, item int32, timeMS int64, averages []float64) []float32 {
	totals := c.shown.timelineOf(item).readLabels(hourOf(timeMS))
	for l, average := range averages {
		rates = append(rates, float32(totals.smoothRate(l, itemWeight, average)))
	}
	return rates
}
