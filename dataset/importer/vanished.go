package importer

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/objection"
)

// This file finds the days on which the tracking of a label has failed, and leaves days out.

const (
	// leastExpected is the number of expected labels from which none at all is no chance. Even if
	// the day's true rate were half the usual one, that would happen less than once in a million
	// days.
	leastExpected = 30
	// mostOfUser is the most labels that one user is expected to give on a day. A crawler sees
	// thousands of items and clicks on none, which says nothing about the tracking.
	mostOfUser = 5
)

// hasCollapsed tells whether a count is below a quarter of the expected one, and as unlikely as
// none of leastExpected. It uses Chernoff's bound.
func hasCollapsed(count, expected float64) bool {
	half := expected / 2
	return count > 0 && 4*count < expected && half-count+count*math.Log(count/half) >= leastExpected/2
}

// checkVanishedLabels objects to each new day with far fewer labels than the old data set's rate
// expects.
func (w *rankingWriter) checkVanishedLabels(ctx context.Context) error {
	if !w.hasRows || w.source.Old == nil {
		return nil
	}
	was := w.source.Old.Meta().Ranking
	var found []objection.Objection
	for l, rate := range was.LabelRates {
		afterMS := w.table.oldLastMS
		if w.table.checkedMS != nil {
			afterMS = w.table.checkedMS[l]
		}
		query := fmt.Sprintf(`SELECT day, CAST(sum(shown) AS BIGINT), CAST(sum(labelled) AS BIGINT), sum(least(shown * CAST(%g AS DOUBLE), %d))
			FROM (SELECT t // %d AS day, count(*) AS shown, count(*) FILTER (l & %d <> 0) AS labelled FROM impressions
				WHERE t > %d AND l & (%d) = 0 GROUP BY day, u)
			GROUP BY day ORDER BY day`, rate, mostOfUser, dayMS, 1<<l, afterMS, impressions.UnknownBit(l))
		var day, rows, labelled int64
		var capped float64
		err := w.db.QueryRows(ctx, query, []any{&day, &rows, &labelled, &capped}, func() error {
			expected, date := rate*float64(rows), formatDayNumber(day)
			which := fmt.Sprintf("only %d of the %d impressions of %s have", labelled, rows, date)
			if labelled == 0 {
				which = fmt.Sprintf("none of the %d impressions of %s has", rows, date)
			}
			if labelled == 0 && expected >= leastExpected || hasCollapsed(float64(labelled), capped) {
				found = append(found, objection.VanishedLabel.ObjectTo(was.Labels[l],
					fmt.Sprintf("%s this label, where the earlier days would give about %.0f", which, expected),
					"repair that day's impressions, or leave them out with --skip-day "+date))
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return w.o.Waivers.Check(found...)
}

func (o *AddOptions) checkSkipDays() error {
	for _, date := range o.SkipDays {
		if _, err := time.Parse(time.DateOnly, date); err != nil {
			return fmt.Errorf("skip-day %q: want a date such as 2025-04-21", date)
		}
	}
	return nil
}

// skipDays leaves out the old and the new impressions of some dates. The record of a served log,
// which may be nil, keeps the dates, because later nights read their pages again.
func (w *rankingWriter) skipDays(dates []string, record *servedRecord) {
	w.source.SkippedDays, w.skipped = dates, dates
	if record == nil {
		return
	}
	record.SkippedDays = slices.Compact(slices.Sorted(slices.Values(slices.Concat(record.SkippedDays, dates))))
	if w.readServed != nil {
		w.skipped = record.SkippedDays
	}
}

func (w *rankingWriter) leaveOutSkipped(ctx context.Context) error {
	for _, date := range w.skipped {
		condition := fmt.Sprintf("t BETWEEN %d AND %[1]d + %d", startOfDate(date), dayMS-1)
		if err := w.db.leaveOut(ctx, &w.table, condition, "of "+date+", by the option skip-day"); err != nil {
			return err
		}
	}
	return nil
}
