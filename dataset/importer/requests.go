package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/internal/objection"
)

// An import or an addition may also read a table of impressions: one row for each item that was
// shown to a user. The reader of the log reads it too. This file tells that reader where the table
// has its columns, features.go adds the shop's own features, and ranking.go hands the rows to
// impressions.Write.

// shownTable is what the importer knows about the table impressions(u, t, i, s, r, c, l, n0, ...,
// c0, ...): user, time, item, surface, request, chunk, the bits of the labels, and the features.
type shownTable struct {
	sources []string
	reads   []readCall
	read    int64    // rows of the sources, with broken lines
	leftOut []string // counts of rows, each with its reason
	// time and timeFormat say how the times were read. Later days are read in the same way.
	time, timeFormat string
	features         []feature
	position         string // the feature with the place on the page; empty: none
	oldLastMS        int64  // of the last impression that the data set has already; 0: it has none
	isTimeChosen     bool   // an earlier reading of the same addition has set time
	// checkedMS has for each label the time up to which the data set knows it. nil: oldLastMS.
	checkedMS []int64
}

// keyColumns are the names that a table may use instead of those in the log's options.
var keyColumns = []string{"user", "time", "item"}

// readImpressions creates the table impressions, and fills in t. It returns errNoRows or
// errEmptyFile if there is no row.
func (db *database) readImpressions(ctx context.Context, o *Options, t *shownTable) error {
	// The reader records what it finds in db, and must not overwrite its findings about the log.
	skipped, format, broken := db.skipped, db.timeFormat, db.brokenLines
	defer func() { db.skipped, db.timeFormat = skipped, format }()
	db.skipped, db.timeFormat = nil, cmp.Or(t.timeFormat, format)

	have, err := db.loadImpressions(ctx, o, t)
	if err != nil {
		return err
	}
	table, err := db.chooseColumns(ctx, o, t, have)
	if err != nil {
		return err
	}
	if err := db.findPosition(ctx, o, t, have); err != nil {
		return err
	}
	more, err := db.listMoreColumns(ctx, o, t, have)
	if err != nil {
		return err
	}
	if err := db.checkEachFile(ctx, o, t, have); err != nil {
		return err
	}
	db.describeUnused(o, table, more, have)
	kind, err := db.stageRows(ctx, table, "shown_rows", more...)
	if err != nil {
		return db.nameDamagedFile(ctx, err, t.reads...)
	}
	if t.timeFormat, err = db.readTimes(ctx, table, kind, t.reads); err == nil && t.timeFormat == "" && o.TimeFormat != "" {
		table.TimeFormat = o.TimeFormat
		t.timeFormat, err = db.readTimes(ctx, table, kind, t.reads)
	}
	if err != nil {
		return err
	}
	db.decide(o, "requests", "times read as %s; UTC, unless a value or the option time names a time zone", describeFormat(t.timeFormat))
	if err := db.convertImpressions(ctx, table, t, kind); err != nil {
		return err
	}
	if err := db.checkLaterColumns(ctx, t, have); err != nil {
		return err
	}
	t.read += db.brokenLines - broken
	t.leftOut = slices.Concat(db.skipped, t.leftOut)
	return db.dropRelation(ctx, "shown_rows")
}

func isQuery(source string) bool { return filepath.Ext(source) == ".sql" }

// loadImpressions creates the relation shown_rows from files, or from the query in a .sql file, and
// returns its columns.
func (db *database) loadImpressions(ctx context.Context, o *Options, t *shownTable) (have []column, err error) {
	if slices.ContainsFunc(t.sources, isQuery) {
		err = db.loadQuery(ctx, t.sources)
	} else {
		t.reads, err = db.loadFiles(ctx, "shown_rows", t.sources, db.chooseFormat(ctx, o, t.sources), o)
	}
	if err != nil {
		return nil, err
	}
	var hasRows bool
	if err := db.QueryRow(ctx, "SELECT EXISTS (FROM shown_rows)", &hasRows); err == nil && !hasRows {
		return nil, errNoRows
	}
	return db.describeColumns(ctx, "shown_rows")
}

func (db *database) loadQuery(ctx context.Context, sources []string) error {
	if len(sources) > 1 {
		return fmt.Errorf("%s: want a .sql file alone, or only tables", strings.Join(sources, ", "))
	}
	text, err := os.ReadFile(sources[0])
	if err != nil {
		return err
	}
	query, err := db.readQuery(ctx, string(text))
	if err != nil {
		return err
	}
	err = db.Exec(ctx, "CREATE TABLE shown_rows AS "+query)
	if err != nil && strings.Contains(err.Error(), "httpfs") {
		return fmt.Errorf("%s: a query can read only local files: give the option requests the table on S3 itself, "+
			"which is read with the log's options user, time and item", sources[0])
	}
	return err
}

// chooseFormat returns the option csv, unless the files show their columns without it. The two logs
// may come from different programs.
func (db *database) chooseFormat(ctx context.Context, o *Options, sources []string) string {
	if o.CSV == "" {
		return ""
	}
	plain := arguments{}
	if db.csv.has("encoding") {
		plain["encoding"] = db.csv["encoding"]
	}
	calls, err := db.planReads(ctx, sources, plain, o)
	if err != nil {
		return o.CSV
	}
	have, err := db.describeColumns(ctx, calls[0].sql())
	if err == nil && hasColumns(have, keyColumns...) {
		return ""
	}
	if _, hasLabel := findColumn(have, parseLabel(o.Labels[0]).text); hasLabel && !db.csv.has("names") && db.csv.textOf("delim") != calls[0].arguments.textOf("delim") {
		return ""
	}
	return o.CSV
}

func hasColumns(have []column, names ...string) bool {
	return !slices.ContainsFunc(names, func(name string) bool {
		_, found := findColumn(have, name)
		return !found
	})
}

// chooseColumns returns the options with which the reader of the log reads the impressions. A table
// with all of keyColumns needs none of the log's. In any other table, each of the log's options
// applies if the table has its columns.
func (db *database) chooseColumns(ctx context.Context, o *Options, t *shownTable, have []column) (_ *Options, err error) {
	table := *o
	table.SQL, table.Where, table.Action, table.Duration, table.TimeFormat = "", "", "", "", ""
	isPlain := hasColumns(have, keyColumns...)
	for _, c := range []struct {
		name   string
		option *string
	}{{"user", &table.User}, {"time", &table.Time}, {"item", &table.Item}, {"surface", &table.Surface}} {
		isOwnColumn := hasColumns(have, c.name) && (isPlain || c.name == "surface")
		switch {
		case !isOwnColumn && !isPlain && db.mentionsOnly(ctx, *c.option, have):
		case hasColumns(have, c.name):
			*c.option = c.name
		case c.name == "surface":
			*c.option = ""
		default:
			return nil, fmt.Errorf("%s: column %q is missing; there are %s: want the columns user, time and item, or those that the log's options name (%s %q)",
				t.sources[0], c.name, columnNames(have), c.name, *c.option)
		}
	}
	if table.Time == "time" && o.Time != "time" && !isQuery(t.sources[0]) {
		table.Time, err = db.chooseTime(ctx, o, t)
	}
	t.time = table.Time
	return &table, err
}

// mentionsOnly tells whether an option is a column of a table, or an expression over its columns.
func (db *database) mentionsOnly(ctx context.Context, option string, have []column) bool {
	if option == "" || hasColumns(have, option) {
		return option != ""
	}
	columns, missing := 0, 0
	_, err := db.rewriteExpression(ctx, option, func(name string, _ use) string {
		if columns++; !hasColumns(have, name) {
			missing++
		}
		return name
	})
	if columns == 0 { // only fields of objects, such as context.user_id
		_, _, err = db.bindColumn(ctx, "", option, "shown_rows")
	}
	return err == nil && missing == 0
}

// chooseTime returns the column time, or the log's expression applied to it. That depends on how
// the log writes its times, so a day without actions repeats the earlier choice.
func (db *database) chooseTime(ctx context.Context, o *Options, t *shownTable) (string, error) {
	switch {
	case t.isTimeChosen:
		return t.time, nil
	case db.read > 0:
		return db.requestTime(ctx, "shown_rows", "time")
	case t.time != "" && t.time != o.Time:
		return t.time, nil
	case strings.Contains(o.Time, "("):
		return "", fmt.Errorf("time: the log's times are converted with %q, and without rows of the log it is unclear whether that applies "+
			"to these impressions: add them together with a day of actions, or convert their times in a .sql file", o.Time)
	}
	return "time", nil
}

// listMoreColumns returns the columns that impressions have and actions lack.
func (db *database) listMoreColumns(ctx context.Context, o *Options, t *shownTable, have []column) ([]*optionColumn, error) {
	const none = "NULL::VARCHAR"
	request := &optionColumn{as: "r", option: "request-id", text: o.RequestID, otherwise: none, isID: true}
	chunk := &optionColumn{as: "c", option: "chunk", otherwise: none}
	if request.text == "" && hasColumns(have, "request") {
		request.text = "request"
	}
	if hasColumns(have, "chunk") {
		chunk.text = "chunk"
	}
	missing := func(option, name string) error {
		return fmt.Errorf("%s: %s: column %q is missing; there are %s", option, t.sources[0], name, columnNames(have))
	}
	if identifier.MatchString(request.text) && !hasColumns(have, request.text) {
		return nil, missing("request-id", request.text)
	}
	columns := []*optionColumn{request, chunk}
	for i, given := range o.Labels {
		text := given
		if !hasColumns(have, given) {
			text = parseLabel(given).text
		}
		if !hasColumns(have, text) && (identifier.MatchString(text) || !db.mentionsOnly(ctx, text, have)) {
			return nil, fmt.Errorf("%w: want one of them, or an expression over them such as \"dwell > 30 AS read\"", missing("labels", text))
		}
		columns = append(columns, &optionColumn{as: fmt.Sprint("l", i), option: "labels", text: text})
	}
	for i := range t.features {
		f := &t.features[i]
		if f.isShown = hasColumns(have, f.name); f.isShown {
			if err := db.findDecimalMark(ctx, f, "shown_rows", have, t.reads); err != nil {
				return nil, err
			}
			columns = append(columns, f.listColumns()...)
		} else if !f.isListed && !f.isOptional && f.afterMS == 0 {
			return nil, fmt.Errorf("%w%s", missing(f.option(), f.name), f.adviseMissing(o))
		}
	}
	return columns, nil
}

// checkLaterColumns refuses impressions without a column that was added to the data set before
// their time. Late rows of the days before that may lack it.
func (db *database) checkLaterColumns(ctx context.Context, t *shownTable, have []column) error {
	for _, f := range t.features {
		if f.afterMS == 0 || f.isShown || f.isListed || f.isOptional {
			continue
		}
		var hasLater bool
		query := fmt.Sprintf("SELECT EXISTS (FROM impressions WHERE t >= %d)", (f.afterMS/dayMS+1)*dayMS)
		if err := db.QueryRow(ctx, query, &hasLater); err != nil {
			return err
		}
		if hasLater {
			return fmt.Errorf("%s: %s: column %q is missing; there are %s: want it on every day after %s, if only with empty values",
				f.option(), t.sources[0], f.name, columnNames(have), formatDay(f.afterMS))
		}
	}
	return nil
}

// checkEachFile looks for a file that lacks a label or a feature of the others. Its rows would get
// missing values without a word. A JSON object may leave out any field.
func (db *database) checkEachFile(ctx context.Context, o *Options, t *shownTable, all []column) error {
	var found []objection.Objection
	for _, call := range t.reads {
		files := call.files
		if call.function == "read_json" || len(t.reads) == 1 && len(files) == 1 {
			continue
		}
		if call.function == "read_csv" {
			files = files[:1] // the files of one call have the same columns
		}
		for _, file := range files {
			one := readCall{function: call.function, arguments: call.arguments, files: []sourceFile{file}}
			have, err := db.describeColumns(ctx, one.sql())
			if err != nil {
				return err
			}
			for _, f := range t.features {
				isLater := f.afterMS != 0 || !f.isFixed && t.oldLastMS != 0
				if f.isShown && !f.isOptional && !isLater && !hasColumns(have, f.name) {
					return fmt.Errorf("%s: %s: column %q is missing; there are %s: want it in every file", f.option(), file.path, f.name, columnNames(have))
				}
			}
			for l, label := range o.Labels {
				if label = parseLabel(label).text; hasColumns(have, label) || !hasColumns(all, label) {
					continue
				}
				if db.adding {
					return fmt.Errorf("labels: %s: column %q is missing; there are %s: want it in every file", file.path, label, columnNames(have))
				}
				reason := fmt.Sprintf("%s has no column %q, so none of its impressions has this label", o.copies.nameObjects(file.path), label)
				found = append(found, objection.VanishedLabel.ObjectTo(nameLabels(o.Labels)[l], reason, "add the column, or leave that file out"))
				db.decide(o, "warning", "%s", reason)
			}
		}
	}
	return o.Waivers.Check(found...)
}

// describeUnused names the columns that no option reads, because one of them may name the page.
func (db *database) describeUnused(o, table *Options, more []*optionColumn, have []column) {
	texts := []string{table.User, table.Time, table.Item, table.Surface}
	for _, c := range more {
		texts = append(texts, c.text)
	}
	isUsed := map[string]bool{}
	for _, text := range texts {
		text = strings.ToLower(text)
		isUsed[text] = true
		if hasColumns(have, text) {
			continue
		}
		for _, word := range identifiers.FindAllString(text, -1) {
			isUsed[strings.Trim(word, `"`)] = true
		}
	}
	unused := slices.DeleteFunc(slices.Clone(have), func(c column) bool { return isUsed[strings.ToLower(c.name)] })
	if len(unused) > 0 {
		db.decide(o, "unused", "columns of the impressions: %.2000s; the option request-id names the page, and numbers and categories name features",
			columnNames(unused))
	}
}

// convertImpressions creates the table impressions from the view timed, and refuses or leaves out
// the rows with a fault. table has the options of chooseColumns.
func (db *database) convertImpressions(ctx context.Context, table *Options, t *shownTable, kind string) (err error) {
	faults := faultsOf(table, t.timeFormat, kind, "leave such rows out with the option skip-bad, or select rows with a query in a .sql file")
	var bits []string
	for i, name := range nameLabels(table.Labels) {
		label := fmt.Sprint("l", i)
		faults = append(faults, fault{"labels", fmt.Sprintf("a value in %s that is no label", name), label, labelSQL(label) + " IS NULL", name, "want a number, true or false"})
		bits = append(bits, fmt.Sprintf("CASE WHEN %s THEN %d ELSE 0 END", labelSQL(label), 1<<i))
	}
	columns := fmt.Sprintf("u, ms + %d AS t, i, coalesce(s, '') AS s, r, c, CAST(%s AS INTEGER) AS l", table.RequestShift.Milliseconds(), strings.Join(bits, " + "))
	for _, f := range t.features {
		if f.isShown {
			columns += ", " + f.as
			faults = append(faults, f.listFaults()...)
		}
	}
	if err := db.markRows(ctx, "impressions", columns, faults); err != nil {
		return db.nameDamagedFile(ctx, err, t.reads...)
	}
	ids := map[string]string{"u": "(SELECT DISTINCT u FROM impressions)", "i": "(SELECT DISTINCT i FROM impressions)"}
	if t.read, t.leftOut, err = db.removeFaults(ctx, table, "impressions", ids, faults, t.reads); err != nil || table.AllowFuture {
		return err
	}
	return db.leaveOutFuture(ctx, table, t)
}

// leaveOutFuture keeps a wrong clock from moving the end of the ranker's window.
func (db *database) leaveOutFuture(ctx context.Context, o *Options, t *shownTable) error {
	return db.leaveOut(ctx, t, fmt.Sprint("t > ", o.Now.UnixMilli()), "in the future, which the option allow-future accepts")
}

// leaveOut deletes the impressions that satisfy a condition, and counts them with a reason.
func (db *database) leaveOut(ctx context.Context, t *shownTable, condition, reason string) error {
	var n int64
	if err := db.QueryRow(ctx, "SELECT count(*) FROM impressions WHERE "+condition, &n); err != nil || n == 0 {
		return err
	}
	t.leftOut = append(t.leftOut, fmt.Sprint(n, " ", reason))
	return db.Exec(ctx, "DELETE FROM impressions WHERE "+condition)
}

// labelSQL tells whether a text sets a label, or returns null if the text is neither a number nor
// true or false. A missing value sets no label.
func labelSQL(text string) string {
	return fmt.Sprintf("CASE WHEN %[2]s = '0' THEN false WHEN %[2]s = '1' THEN true WHEN %[1]s THEN false "+
		"ELSE coalesce(TRY_CAST(%[2]s AS DOUBLE) > 0, TRY_CAST(%[2]s AS BOOLEAN)) END", missingSQL(text), text)
}

// matchIDs gives the users and items of the impressions the spelling of the log. Without that, a
// user would become a second, unknown one.
func (db *database) matchIDs(ctx context.Context, o *Options) error {
	for _, c := range [][2]string{{"user", "u"}, {"item", "i"}} {
		if err := db.joinAlike(ctx, o, c[0], "impressions", "impressions", c[1]); err != nil {
			return err
		}
	}
	// Visitors are in no log, so 17.0 of one day must become the 17 of another.
	return db.Exec(ctx, `UPDATE impressions SET u = `+duck.WholeNumberSQL("u")+` WHERE contains(u, '.0') AND u NOT IN (SELECT id FROM users)
		AND NOT EXISTS (FROM (SELECT id FROM users UNION ALL SELECT u FROM impressions) WHERE contains(id, '.') AND regexp_full_match(id, '-?[0-9]+\.[0-9]*[1-9][0-9]*'))
		AND NOT EXISTS (FROM users WHERE contains(id, '.0'))`)
}

// dropRelation frees a table or a view.
func (db *database) dropRelation(ctx context.Context, name string) error {
	if db.Exec(ctx, "DROP TABLE "+name) == nil {
		return nil
	}
	return db.Exec(ctx, "DROP VIEW "+name)
}

func isEmptyTable(err error) bool { return errors.Is(err, errNoRows) || errors.Is(err, errEmptyFile) }
