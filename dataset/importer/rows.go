package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// fault is a reason why rows cannot be imported.
type fault struct {
	option, what string
	column       string // of timed
	condition    string
	source       string // column of the sources
	want         string // advice
}

var errNoRows = errors.New("no rows to import: the sources are empty, or no row satisfies the condition")

const wantValue = "leave such rows out with the option skip-bad, select rows with where, or give them a value with an expression"

// durationSQL reads staged.d as seconds. Missing values are 0.
var durationSQL = "CASE WHEN lower(trim(coalesce(d, ''))) IN " + missingMarkers + " THEN 0 ELSE TRY_CAST(d AS FLOAT) END"

// faultsOf lists the reasons in the order in which they are reported. A row has the first one that
// is true. kind is the type of staged.t.
func faultsOf(o *Options, format, kind, wantValue string) []fault {
	faults := slices.Concat(idFaults("user", "u", o.User, wantValue), idFaults("item", "i", o.Item, wantValue), timeFaults(o.Time, format, kind, wantValue))
	if o.Action != "" {
		faults = append(faults, fault{"action", "no action", "a", "a IS NULL OR a = ''", o.Action, wantValue})
	}
	if o.Duration != "" {
		valid := "(" + durationSQL + ") >= 0 AND (" + durationSQL + ") < 'Infinity'::FLOAT"
		faults = append(faults, fault{"duration", "a duration that is negative or no number of seconds", "d", "NOT coalesce(" + valid + ", false)", o.Duration,
			"want seconds; for a decimal comma, an expression such as replace(column, ',', '.'); for thousands such as 1,500, replace(column, ',', ''); the option skip-bad leaves such rows out"})
	}
	return faults
}

func idFaults(option, column, source, wantID string) []fault {
	return []fault{
		{option, "no " + option, column, missingSQL(column), source, wantID},
		{option, "a list or an object as " + option, column, "(starts_with(" + column + ", '[') OR starts_with(" + column + ", '{')) AND json_valid(" + column + ")", source,
			"want a single value, such as the field column.id, or a row for each element, from unnest(column) in the option sql"},
		{option, "a rounded number as " + option, column, "(contains(" + column + ", 'e+') OR contains(" + column + ", 'E+')) AND TRY_CAST(" + column + " AS DOUBLE) IS NOT NULL", source,
			"spreadsheets write long ids in this way, and different ids become the same: export the log again, with this column as text"},
	}
}

func timeFaults(source, format, kind, wantTime string) []fault {
	noTime := "t IS NULL"
	rounded := "false"
	if kind == "VARCHAR" {
		noTime = missingSQL("t")
		rounded = "contains(t, 'E+1') AND len(t) <= len('1.70407E+12')"
	}
	want := "want " + format + " as in the other rows, or another format with the option time-format; the option skip-bad leaves such rows out"
	if strings.Contains(format, "%Y") {
		want += "; %y is for years of two digits"
	}
	if format == "" {
		want = "want a date, or a number of s, ms, us or ns since 1970 from 1980 on; the option time-format names another format, such as '%d.%m.%Y %H:%M'; for a day and a time in two columns: CAST(day AS DATE) || ' ' || clock"
	}
	want += adviseJoin(source)
	return []fault{
		{"time", "no time", "t", noTime, source, wantTime},
		{"time", "a rounded number as time", "t", rounded, source, "spreadsheets write long numbers in this way: export the log again, with this column as text"},
		{"time", "a time that cannot be read", "t", "ms IS NULL", source, want},
	}
}

// markRows creates a table with columns of timed, and with the column fault: the number of the
// row's first fault, or 0. It leaves the faults of ids to removeFaults.
func (db *database) markRows(ctx context.Context, table, columns string, faults []fault) error {
	which := "CASE"
	for i, f := range faults {
		if f.column != "u" && f.column != "i" {
			which += fmt.Sprintf(" WHEN %s THEN %d", f.condition, i+1)
		}
	}
	columns += ", CAST(" + which + " ELSE 0 END AS USMALLINT) AS fault"
	if err := db.Exec(ctx, "CREATE TABLE "+table+" AS SELECT "+columns+" FROM timed"); err != nil {
		return fmt.Errorf("read sources: %w", db.nameDamagedFile(ctx, err))
	}
	return nil
}

// removeFaults refuses the rows of markRows that have a fault, unless the user skips them. Then it
// deletes them, and returns their counts. It also removes staged. ids names relations with all
// values of u and of i: the rows are only searched for faults that one of these values has.
func (db *database) removeFaults(ctx context.Context, o *Options, table string, ids map[string]string,
	faults []fault, reads []readCall) (read int64, skipped []string, err error) {
	which := "fault"
	for i, f := range slices.Backward(faults) {
		var occurs bool
		if values, ok := ids[f.column]; ok {
			if err := db.QueryRow(ctx, "SELECT EXISTS (FROM "+values+" WHERE "+f.condition+")", &occurs); err != nil {
				return 0, nil, err
			}
		}
		if occurs {
			which = fmt.Sprintf("CASE WHEN %s THEN %d ELSE %s END", f.condition, i+1, which)
		}
	}
	found := make([]int64, len(faults)+1)
	var n int64
	var i int
	err = db.QueryRows(ctx, "SELECT "+which+", count(*) FROM "+table+" GROUP BY 1", []any{&i, &n}, func() error {
		found[i] = n
		read += n
		return nil
	})
	if err != nil {
		return 0, nil, err
	}
	if read == 0 {
		return 0, nil, errNoRows
	}
	if o.SkipBad && found[0] == 0 {
		commonest := slices.Index(found, slices.Max(found))
		if n := found[commonest]; n < read {
			return 0, nil, fmt.Errorf("the option skip-bad leaves out all rows: %w", db.refuseRows(ctx, &faults[commonest-1], n, read, reads))
		}
	}
	for i, f := range faults {
		n := found[i+1]
		if n == 0 {
			continue
		}
		if !o.SkipBad || n == read {
			return 0, nil, db.refuseRows(ctx, &f, n, read, reads)
		}
		skipped = append(skipped, fmt.Sprintf("%d with %s", n, f.what))
	}
	if len(skipped) > 0 {
		if err := db.Exec(ctx, "DELETE FROM "+table+" WHERE "+which+" <> 0"); err != nil {
			return 0, nil, err
		}
	}
	return read, skipped, db.Exec(ctx, "DROP "+db.staged+" staged")
}

// convertRows creates the table actions(u, t, i, a, s), with t in milliseconds, and with d if there
// are durations. Repeated rows stay. It also creates the tables of groupActions.
func (db *database) convertRows(ctx context.Context, o *Options, format, kind string) error {
	surface := "false" // cheaper to store and to compare than a text
	if o.Surface != "" {
		surface = "coalesce(s, '(none)')"
	}
	columns := "u, ms AS t, i, a, " + surface + " AS s"
	if o.Duration != "" {
		columns += ", " + durationSQL + " AS d"
	}
	faults := faultsOf(o, format, kind, wantValue)
	var unread []readCall
	if db.staged == "VIEW" {
		unread = db.reads
	}
	err := db.scanFiles(ctx, o, unread, func() error { return db.markRows(ctx, "actions", columns, faults) })
	if err != nil {
		return err
	}
	if err := db.groupActions(ctx); err != nil {
		return err
	}
	reasons, ids := len(db.skipped), map[string]string{"u": "visitors", "i": "uses"}
	read, skipped, err := db.removeFaults(ctx, o, "actions", ids, faults, db.reads)
	if err != nil {
		return err
	}
	db.read, db.skipped = read, append(db.skipped, skipped...)
	if err := db.checkTimeRange(ctx, o); err != nil {
		return err
	}
	if len(db.skipped) > reasons { // rows were deleted
		if err := db.groupActions(ctx); err != nil {
			return err
		}
	}
	if err := db.describeTimes(ctx, o, format); err != nil || o.Duration == "" {
		return err
	}
	return db.describeDurations(ctx, o)
}

// groupActions creates two tables that answer most questions faster than the table actions:
// visitors(u, n) and uses(i, a, s, t). n counts a group's actions, and t is their first time.
func (db *database) groupActions(ctx context.Context) error {
	return db.Exec(ctx,
		"CREATE OR REPLACE TABLE visitors AS SELECT u, count(*) AS n FROM actions GROUP BY u",
		"CREATE OR REPLACE TABLE uses AS SELECT i, a, s, min(t) AS t FROM actions GROUP BY i, a, s")
}

// refuseRows names a value that cannot be imported, and its place.
func (db *database) refuseRows(ctx context.Context, f *fault, n, total int64, reads []readCall) error {
	var example string
	if err := db.QueryRow(ctx, "SELECT coalesce(min(CAST("+f.column+" AS VARCHAR)), '') FROM timed WHERE "+f.condition, &example); err != nil {
		return err
	}
	return fmt.Errorf("%s: %d of %d rows have %s, such as %q%s: %s", f.option, n, total, f.what, example, db.findValue(ctx, reads, f.source, example), f.want)
}

var millisecondsName = regexp.MustCompile(`^\w*(_ms|Ms|[Mm]illi\w*)$`)

// describeDurations tells how long the actions are, because durations may be milliseconds.
func (db *database) describeDurations(ctx context.Context, o *Options) error {
	var all, long int64
	var longest float64
	if err := db.QueryRow(ctx, "SELECT count(*) FILTER (d > 0), count(*) FILTER (d > 3600), CAST(max(d) AS DOUBLE) FROM actions", &all, &long, &longest); err != nil {
		return err
	}
	suspect := ""
	if 2*long > all || millisecondsName.MatchString(o.Duration) {
		suspect = "; are these milliseconds? An expression such as \"" + o.Duration + " / 1000\" makes them seconds"
	}
	db.decide(o, "durations", "read as seconds; the longest is %g s, and %d of %d are longer than an hour%s", longest, long, all, suspect)
	return nil
}

// describeRows tells which rows are imported.
func (db *database) describeRows(o *Options, duplicates int64) {
	files := 0
	for _, r := range db.reads {
		files += len(r.files)
	}
	db.decide(o, "rows", "%d read (files: %d); duplicates removed: %d; left out: %s", db.read, files, duplicates, db.describeSkipped())
}

func (db *database) describeSkipped() string { return cmp.Or(strings.Join(db.skipped, ", "), "none") }

func describeFormat(format string) string {
	if name, ok := map[string]string{
		"s": "seconds since 1970", "ms": "milliseconds since 1970", "us": "microseconds since 1970", "ns": "nanoseconds since 1970",
		"ticks": "ticks of .NET, 100 ns since the year 1", "filetime": "file times of Windows, 100 ns since 1601", "excel": "days of Excel since 1900",
	}[format]; ok {
		return name
	}
	if slices.Contains(dateFormats(), format) {
		return format + " with an optional time of day"
	}
	return format
}

// decide tells the user what the import has found or chosen. The data set keeps these lines.
func (db *database) decide(o *Options, what, format string, args ...any) {
	line := what + ": " + printable.Escape(o.copies.nameObjects(fmt.Sprintf(format, args...)))
	db.decisions = append(db.decisions, line)
	o.Log(line)
}
