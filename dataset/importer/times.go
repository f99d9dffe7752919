package importer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
)

// timePattern matches a date, with an optional time of day, and an optional offset from UTC or the
// name of a region such as Europe/Paris. Java writes both. Before the date may be a day of the
// week, and the name of the time zone may follow in parentheses.
const timePattern = `^\s*(?:[A-Za-z]{3},? ?)?` +
	`([0-9]{1,4}[-/.][0-9]{1,2}[-/.][0-9]{1,4}|[0-9]{1,2}[-/ ][A-Za-z]{3,9}[-/ ][0-9]{2,4}|[A-Za-z]{3,9} [0-9]{1,2},? [0-9]{4})` +
	`(?:[T ,:]+([01]?[0-9]|2[0-3]):([0-5][0-9]|[0-9])(?::([0-5][0-9]|[0-9]|60)(?:[.,]([0-9]+))?)? ?(?:([AaPp])\.?[Mm]\.?)? ?(?:UTC|GMT)?(Z|[+-][0-9]{2}(?::?[0-9]{2})?)? ?\[?([A-Z][A-Za-z]+/[A-Za-z_/+-]+|UTC|GMT)?\]?(?: ?\([^)]*\))?)?\s*$`

func splitTimeSQL(text string) string {
	return "regexp_extract(" + text + ", " + duck.QuoteText(timePattern) + ", ['date', 'h', 'm', 's', 'f', 'half', 'zone', 'region'])"
}

// dateSQL returns the expression that reads a text as a date of a strptime format, with an optional
// time of day, in milliseconds since 1970. Text of another form gives null.
func dateSQL(text, date string) string {
	x := splitTimeSQL(text)
	number := func(field string) string { return "coalesce(TRY_CAST(" + x + "." + field + " AS BIGINT), 0)" }
	hour := fmt.Sprintf("%s %% CASE %[2]s.half WHEN '' THEN 24 ELSE 12 END + CASE lower(%[2]s.half) WHEN 'p' THEN 12 ELSE 0 END", number("h"), x)
	fraction := "CAST(rpad(left(" + x + ".f, 3), 3, '0') AS BIGINT)"
	// The zone -05:30 becomes the number -530.
	zone := "coalesce(TRY_CAST(rpad(replace(" + x + ".zone, ':', ''), 5, '0') AS BIGINT), 0)"
	offset := zone + " // 100 * 60 + " + zone + " % 100"
	ms := fmt.Sprintf("(epoch_ms(%s) + 1000 * (60 * (60 * (%s) + %s - (%s)) + %s) + %s)", daySQL(x+".date", date), hour, number("m"), offset, number("s"), fraction)
	return fmt.Sprintf("coalesce(epoch_ms(timezone(CASE WHEN %[1]s.zone = '' THEN nullif(%[1]s.region, '') END, make_timestamp_ms(%[2]s))), %[2]s)", x, ms)
}

// daySQL reads a date. A year has four digits if the format wants them. greatest ignores null.
func daySQL(text, date string) string {
	const first = "TIMESTAMP '1000-01-01'"
	return "nullif(greatest(try_strptime(" + text + ", " + duck.QuoteText(date) + "), " + first + "), " + first + ")"
}

// numberFormats are the formats of times that are numbers. Their ranges are the years 1980 to 2100
// and do not overlap, so a number has at most one format. Nanoseconds begin in 1991, because the
// smaller numbers are those of .NET.
var numberFormats = []struct{ name, least, most, toMS string }{
	{"s", "315532800", "4102444800", "CAST(round(TRY_CAST(%s AS DOUBLE) * 1000) AS BIGINT)"},
	{"ms", "315532800000", "4102444800000", "CAST(floor(TRY_CAST(%s AS DOUBLE)) AS BIGINT)"},
	{"us", "315532800000000", "4102444800000000", "TRY_CAST(%s AS BIGINT) // 1000"},
	{"ticks", "624511296000000000", "662380416000000000", "TRY_CAST(%s AS BIGINT) // 10000 - 62135596800000"},
	{"filetime", "119600064000000000", "157469184000000000", "TRY_CAST(%s AS BIGINT) // 10000 - 11644473600000"},
	{"ns", "662380416000000001", "4102444800000000000", "TRY_CAST(%s AS BIGINT) // 1000000"},
	{"excel", "29221", "73050", "1000 * CAST(round((TRY_CAST(%s AS DOUBLE) - 25569) * 86400) AS BIGINT)"},
	{"%Y%m%d", "19800101", "21001231", "epoch_ms(try_strptime(%s, '%%Y%%m%%d'))"},
	{"%Y%m%d%H%M", "198001010000", "210012312359", "epoch_ms(try_strptime(%s, '%%Y%%m%%d%%H%%M'))"},
	{"%Y%m%d%H%M%S", "19800101000000", "21001231235959", "epoch_ms(try_strptime(%s, '%%Y%%m%%d%%H%%M%%S'))"},
}

// timeSQL returns the expression that reads a text in a format that the user names, in
// milliseconds. After a date without a time of day, the text may have one.
func timeSQL(text, format string) string {
	for _, f := range numberFormats {
		if f.name == format && !strings.HasPrefix(format, "%") {
			return fmt.Sprintf(f.toMS, text)
		}
	}
	if slices.Contains(dateFormats(), format) {
		return dateSQL(text, format)
	}
	read := "try_strptime(" + text + ", " + duck.QuoteText(format) + ")"
	if strings.Contains(format, "%Z") { // which reads no offsets
		read = "coalesce(" + read + ", try_strptime(" + text + ", " + duck.QuoteText(strings.ReplaceAll(format, "%Z", "%z")) + "))"
	}
	return "epoch_ms(" + read + ")"
}

// checkTimeFormat refuses formats that DuckDB reads as other times than the user means.
func checkTimeFormat(format string) error {
	if format == "" || slices.ContainsFunc(numberFormats, func(f struct{ name, least, most, toMS string }) bool { return f.name == format }) {
		return nil
	}
	plain := strings.ReplaceAll(format, "%-", "%")
	has := func(any ...string) bool {
		return slices.ContainsFunc(any, func(x string) bool { return strings.Contains(plain, x) })
	}
	problem := ""
	switch {
	case !has("%Y", "%y", "%G", "%c", "%x"):
		problem = "it has no year"
	case has("%M") && !has("%H", "%I"):
		problem = "it has minutes (%M) without hours; %m is the month"
	case has("%I") && !has("%p"):
		problem = "hours up to 12 (%I) need AM or PM (%p); %H is for hours up to 23"
	default:
		return nil
	}
	return fmt.Errorf("time-format %q: %s: want s, ms, us, ns or a strptime format such as %%d.%%m.%%Y %%H:%%M", format, problem)
}

// dateFormats are the strptime formats of dates that the import tries.
func dateFormats() []string {
	out := []string{"%d %b %Y", "%d %B %Y", "%d-%b-%Y", "%d-%b-%y", "%d/%b/%Y", "%b %d, %Y", "%B %d, %Y", "%b %d %Y", "%B %d %Y"}
	for _, order := range []string{"%Y-%m-%d", "%d-%m-%Y", "%m-%d-%Y", "%d-%m-%y", "%m-%d-%y", "%y-%m-%d"} {
		for _, separator := range []string{"-", "/", "."} {
			out = append(out, strings.ReplaceAll(order, "-", separator))
		}
	}
	return out
}

// reading is a format of time, with the rows that it can read.
type reading struct {
	format string
	rows   int64
	result string // hash of the dates: two formats with the same result are the same reading
	years  int    // from the first date to the last one
	toMS   string
}

// readTimes creates the view timed: staged with the column ms, which has the times in milliseconds,
// or null for values of another format.
func (db *database) readTimes(ctx context.Context, o *Options, kind string, reads []readCall) (format string, err error) {
	toMS, format, err := db.chooseTimeExpression(ctx, o, kind, reads)
	if err != nil {
		return "", err
	}
	return format, db.Exec(ctx, "CREATE OR REPLACE VIEW timed AS SELECT *, "+toMS+" AS ms FROM staged")
}

// chooseTimeExpression returns the expression that converts staged.t to milliseconds, or to null if
// the value has another format. All rows have the same format. The impressions have the format of
// the log if it fits.
func (db *database) chooseTimeExpression(ctx context.Context, o *Options, kind string, reads []readCall) (toMS, format string, err error) {
	switch kind {
	case "VARCHAR":
	case "TIMESTAMP WITH TIME ZONE":
		return "epoch_ms(t)", strings.ToLower(kind), nil
	default:
		return "epoch_ms(CAST(t AS TIMESTAMP))", strings.ToLower(kind), nil
	}
	text := "t"
	if o.TimeFormat == "" || strings.Contains(o.TimeFormat, "%Z") {
		if text, err = db.replaceZones(ctx, "staged", "t"); err != nil {
			return "", "", err
		}
	}
	if o.TimeFormat != "" {
		toMS = timeSQL(text, o.TimeFormat)
		if _, err := db.describeColumns(ctx, "(SELECT "+toMS+" FROM staged)"); err != nil {
			return "", "", fmt.Errorf("time-format %q: %w: want s, ms, us, ns or a strptime format such as %%d.%%m.%%Y %%H:%%M", o.TimeFormat, err)
		}
		return toMS, o.TimeFormat, nil
	}
	readings, readable, err := db.findReadings(ctx, "staged", text)
	if err != nil {
		return "", "", err
	}
	if strings.HasPrefix(db.timeFormat, "%") {
		var rows int64
		toMS = timeSQL(text, db.timeFormat)
		if err := db.QueryRow(ctx, "SELECT count("+toMS+") FROM staged", &rows); err != nil {
			return "", "", err
		}
		if rows > 0 && (len(readings) == 0 || rows >= readings[0].rows) {
			return toMS, db.timeFormat, nil
		}
	}
	if len(readings) == 0 {
		return "CAST(NULL AS BIGINT)", "", nil // refuseRows names a value
	}
	best := readings[0]
	if best.rows*100 < readable*95 {
		var example string
		if err := db.QueryRow(ctx, "SELECT min(t) FROM staged WHERE "+best.toMS+" IS NULL AND NOT "+missingSQL("t"), &example); err != nil {
			return "", "", err
		}
		return "", "", fmt.Errorf("time: the rows have several formats: %s fits %d of %d rows, but not %q%s: want one format in all files, or an expression that converts the others%s",
			best.format, best.rows, readable, example, db.findValue(ctx, reads, o.Time, example), adviseJoin(o.Time))
	}
	if other := findOtherReading(readings); other != "" {
		return "", "", db.refuseAmbiguousTime(ctx, best.format, other)
	}
	return best.toMS, best.format, nil
}

// findOtherReading returns a format that reads as many rows as the best one, but as other dates. A
// format that takes days for years does not count, because its dates are many years further apart.
func findOtherReading(readings []reading) string {
	best := readings[0]
	for _, other := range readings[1:] {
		if other.rows == best.rows && other.result != best.result && other.years <= best.years+10 {
			return other.format
		}
	}
	return ""
}

// refuseAmbiguousTime names a date that two formats read differently.
func (db *database) refuseAmbiguousTime(ctx context.Context, a, b string) error {
	var example, first, second string
	query := fmt.Sprintf(`SELECT example, strftime(%[1]s, '%%-d %%B %%Y'), strftime(%[2]s, '%%-d %%B %%Y') FROM days WHERE %[1]s <> %[2]s ORDER BY day LIMIT 1`, daySQL("day", a), daySQL("day", b))
	if err := db.QueryRow(ctx, query, &example, &first, &second); err != nil {
		return err
	}
	return fmt.Errorf("time: %q is %s with the format %s, and %s with the format %s, and both fit all rows: choose with the option time-format, for example --time-format '%s'",
		example, first, a, second, b, a)
}

// findReadings returns the formats that can read texts of a relation, those with the most rows
// first. readable is the number of rows that at least one format can read.
func (db *database) findReadings(ctx context.Context, relation, text string) (out []reading, readable int64, err error) {
	var r reading
	class := "CASE"
	for i, f := range numberFormats {
		class += fmt.Sprintf(" WHEN TRY_CAST(%s AS DOUBLE) BETWEEN %s AND %s THEN %d", text, f.least, f.most, i)
	}
	class += " ELSE -1 END"
	var i int
	err = db.QueryRows(ctx, "SELECT "+class+" AS class, count(*) FROM "+relation+" GROUP BY class HAVING class >= 0", []any{&i, &r.rows}, func() error {
		f := numberFormats[i]
		r.format, r.result = f.name, f.name
		r.toMS = fmt.Sprintf("CASE WHEN TRY_CAST(%s AS DOUBLE) BETWEEN %s AND %s THEN %s END", text, f.least, f.most, fmt.Sprintf(f.toMS, text))
		readable += r.rows
		out = append(out, r)
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	relation = "(FROM " + relation + " WHERE TRY_CAST(" + text + " AS DOUBLE) IS NULL)"
	// A log has few different days, so that all formats can be tried on all of them.
	if err := db.Exec(ctx, "CREATE OR REPLACE TABLE days AS SELECT "+splitTimeSQL(text)+".date AS day, count(*) AS n, min("+text+") AS example FROM "+relation+" GROUP BY day HAVING day <> ''"); err != nil {
		return nil, 0, err
	}
	formats := dateFormats()
	var dates []string
	for _, f := range formats {
		dates = append(dates, daySQL("day", f))
	}
	err = db.QueryRows(ctx, "SELECT i, CAST(sum(n) AS BIGINT), CAST(bit_xor(hash(day, date)) AS VARCHAR), date_diff('year', min(date), max(date)) FROM (SELECT day, n, generate_subscripts(dates, 1) - 1 AS i, unnest(dates) AS date FROM (SELECT day, n, ["+
		strings.Join(dates, ", ")+"] AS dates FROM days)) WHERE date IS NOT NULL GROUP BY i ORDER BY i", []any{&i, &r.rows, &r.result, &r.years}, func() error {
		r.format, r.toMS = formats[i], dateSQL(text, formats[i])
		out = append(out, r)
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	var dated int64
	err = db.QueryRow(ctx, "SELECT coalesce(CAST(sum(n) AS BIGINT), 0) FROM days WHERE coalesce("+strings.Join(dates, ", ")+") IS NOT NULL", &dated)
	slices.SortStableFunc(out, func(a, b reading) int {
		return cmp.Or(cmp.Compare(b.rows, a.rows), cmp.Compare(a.years, b.years))
	})
	return out, readable + dated, err
}
