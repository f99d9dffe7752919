package served

import (
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader/internal/objection"
)

// Matches says how the actions of one label and one source relate to the pages.
type Matches struct {
	IsPosted           bool // or else they are the data set's own, and no copies of posted ones
	Actions, Unmatched int64
	// Early actions label no page, and the nearest page of their user with their item comes within
	// a day after them. A posted one is not early if a server had it before that page. Following
	// actions label a page without naming it, or that nearest page is within a day before them.
	Early, Following int64
	EarlySeconds     float64 // the median time from an early action to its page
}

// CountUnmatched adds up the actions of all sources.
func CountUnmatched(sources []Matches) (unmatched, all int64) {
	for _, m := range sources {
		unmatched += m.Unmatched
		all += m.Actions
	}
	return unmatched, all
}

// FindEarlyActions objects if a source's clock seems to be behind that of the pages.
//
// Every shop has actions that come just before a page with their item, such as purchases from
// search. But chance puts as many behind such a page, and the pages cause further ones. So early
// actions are a fault only if they outnumber the following ones by more than chance explains.
func FindEarlyActions(label string, sources []Matches) []objection.Objection {
	const leastDeviations = 4
	for _, m := range sources {
		if float64(m.Early-m.Following) <= leastDeviations*math.Sqrt(float64(m.Early+m.Following)) {
			continue
		}
		source, remedy := "the data set's own", "correct the times of your log with --time, so that they follow the clock of the pages"
		if m.IsPosted {
			source, remedy = "posted", "post actions without time_ms, or with times by the clock of the pages, and choose the time since then"
		}
		reason := fmt.Sprintf("%d %s actions of %s come before the page with their item, usually by %.0f seconds, and only %d after it, so they give no label",
			m.Early, source, label, m.EarlySeconds, m.Following)
		return []objection.Objection{objection.EarlyActions.ObjectTo(label, reason, remedy)}
	}
	return nil
}
