package importer

import (
	"context"
	"fmt"
	"time"
)

// farYears is the distance from the middle of the log at which a time is taken for an error, such
// as 1970-01-01 for a missing time.
const farYears = 20

// checkTimeRange refuses rows in the future and rows decades away from most others, because most of
// them come from a wrong unit, column or default.
func (db *database) checkTimeRange(ctx context.Context, o *Options) error {
	var middle, total int64 // middle is the day of the median
	err := db.QueryRow(ctx, `SELECT CAST(min(day) AS BIGINT), CAST(min(total) AS BIGINT) FROM (SELECT day, sum(n) OVER (ORDER BY day) AS until, sum(n) OVER () AS total
		FROM (SELECT t // 86400000 AS day, count(*) AS n FROM actions GROUP BY day)) WHERE 2 * until >= total`, &middle, &total)
	if err != nil {
		return err
	}
	if middle*dayMS < firstYearMS {
		return fmt.Errorf("time: the log is from %s: want %%y in place of %%Y for years of two digits", formatDay(middle*dayMS))
	}
	far := fmt.Sprintf("abs(t // 86400000 - %d) > %d", middle, farYears*365)
	for _, c := range []struct {
		what, condition, advice string
		accepted                bool
	}{
		{"in the future", fmt.Sprintf("t > %d", o.Now.UnixMilli()), "correct the column or its unit, or use the option allow-future", o.AllowFuture},
		{fmt.Sprintf("more than %d years from %s, the middle of the log", farYears, formatDay(middle*dayMS)), far,
			"select rows with where, leave them out with skip-bad, or confirm the format with time-format", o.TimeFormat != ""},
	} {
		var n, least, most int64
		if err := db.QueryRow(ctx, "SELECT count(*), coalesce(min(t), 0), coalesce(max(t), 0) FROM actions WHERE "+c.condition, &n, &least, &most); err != nil {
			return err
		}
		switch {
		case n == 0:
			continue
		case c.accepted:
			db.oddTimes += fmt.Sprintf("; %d rows are %s", n, c.what)
			continue
		case !o.SkipBad || 2*n > total:
			return fmt.Errorf("time: %d rows are %s, from %s up to %s: %s", n, c.what, formatTime(least), formatTime(most), c.advice)
		}
		if err := db.Exec(ctx, "DELETE FROM actions WHERE "+c.condition); err != nil {
			return err
		}
		db.skipped = append(db.skipped, fmt.Sprintf("%d %s", n, c.what))
	}
	return nil
}

const (
	dayMS = 24 * 3600 * 1000
	// firstYearMS is the start of the year 1000. Earlier years lack their first digits.
	firstYearMS = -30610224000000
	// webYearMS is the start of 1996. Logs of numbers are younger, so an older one counts from
	// another year.
	webYearMS = 820454400000
)

func formatDay(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.DateOnly) }

// findHalfDays looks for times of day that lack AM and PM. hour is an expression for the hour in
// the file, or null if a time has none or has AM or PM.
func (db *database) findHalfDays(ctx context.Context, relation, hour string) error {
	var others bool // Most logs have such an hour in their first rows, so the search ends early.
	if err := db.QueryRow(ctx, "SELECT EXISTS (SELECT 1 FROM "+relation+" WHERE coalesce("+hour+", 0) NOT BETWEEN 1 AND 12)", &others); err != nil || others {
		return err
	}
	var rows, night int64
	if err := db.QueryRow(ctx, "SELECT count(*), count(*) FILTER ("+hour+" < 6) FROM "+relation, &rows, &night); err != nil {
		return err
	}
	if rows >= 100 && night > 0 {
		db.oddTimes += fmt.Sprintf("; no hour of %d rows is after 12: if AM and PM are missing, export the log again with hours from 0 to 23", rows)
	}
	return nil
}

// writtenHourSQL returns the hour in a text, or null.
func writtenHourSQL(text string) string {
	x := splitTimeSQL(text)
	return "CASE WHEN " + x + ".half = '' THEN TRY_CAST(" + x + ".h AS INTEGER) END"
}

// describeTimes finds the first and the last time, and tells how the times are read.
func (db *database) describeTimes(ctx context.Context, o *Options, format string) error {
	if err := db.QueryRow(ctx, "SELECT min(t), max(t) FROM actions", &db.firstMS, &db.lastMS); err != nil {
		return err
	}
	first, last := db.firstMS, db.lastMS
	if last < webYearMS && (format == "s" || format == "ms") {
		db.oddTimes += "; are these numbers since 2001, as Apple's programs write them? An expression such as \"" + o.Time + " + 978307200\" reads those in seconds"
	}
	db.decide(o, "time", "read as %s; UTC, unless a value names its own offset or region; from %s to %s%s", describeFormat(format), formatTime(first), formatTime(last), db.oddTimes)
	return nil
}
