package scoring

import (
	"math"

	"github.com/ringleader-dev/ringleader/dataset"
)

// skipLoneUser returns atMS, unless one user goes on for more than a day after all others have
// stopped. Then it returns the time of the others' last action. FindPresent skips only a few rows,
// so a busy client with a wrong clock would otherwise make everybody else's actions look old.
func skipLoneUser(d *dataset.Dataset, atMS int64) int64 {
	const none = math.MinInt64
	var latestMS, secondMS int64 = none, none // among the users' last actions
	for u := range d.Users() {
		q := d.User(u)
		if n := q.Past(atMS + 1); n > 0 {
			secondMS = max(secondMS, min(latestMS, q.TimeMS[n-1]))
			latestMS = max(latestMS, q.TimeMS[n-1])
		}
	}
	if d.Users() >= fewestUsers && secondMS != none && latestMS-secondMS > dayMS {
		return secondMS
	}
	return atMS
}

// findCountingTime returns the time at which the learned score counts a data set as of atMS.
func findCountingTime(d *dataset.Dataset, atMS int64) int64 {
	return skipLoneUser(d.Whole(), FindPresent(d, min(atMS, d.Meta().LastMS)))
}

// findEnd returns the time of the last action that a fit may read.
func findEnd(d *dataset.Dataset) int64 { return findCountingTime(d, d.Meta().CutMS) }
