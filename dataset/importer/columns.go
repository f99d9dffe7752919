package importer

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// missingMarkers are the texts that programs write for a missing value, in small letters.
var missingMarkers = "('" + strings.Join(spelling.MissingMarkers, "', '") + "')"

// missingSQL tells whether a text without blanks around it, as textSQL returns it, is missing.
func missingSQL(text string) string {
	return "(" + text + " IS NULL OR lower(" + text + ") IN " + missingMarkers + ")"
}

// textSQL turns a value into text without blanks around it. Numbers with a fraction are whole
// numbers if the column had missing values when pandas wrote it, or if a database wrote it as a
// decimal. Lists and objects become JSON.
func textSQL(expression, kind string) string {
	exact := "9007199254740992" // floating-point numbers have all integers up to here
	switch {
	case strings.HasPrefix(kind, "DECIMAL"):
		return fmt.Sprintf("CASE WHEN %[1]s = trunc(%[1]s) THEN CAST(CAST(%[1]s AS HUGEINT) AS VARCHAR) ELSE CAST(%[1]s AS VARCHAR) END", expression)
	case strings.HasSuffix(kind, "]") || strings.HasPrefix(kind, "STRUCT") || strings.HasPrefix(kind, "MAP"):
		return "CAST(to_json(" + expression + ") AS VARCHAR)"
	case kind == "FLOAT":
		exact = "16777216"
	case strings.HasSuffix(kind, "INT") || strings.HasSuffix(kind, "INTEGER"):
		return "CAST(" + expression + " AS VARCHAR)"
	case kind == "VARCHAR" && strings.HasPrefix(expression, `"`):
		// trim copies its text, which costs more than to look at a column three times.
		return fmt.Sprintf(
			"CASE WHEN strlen(%[1]s) > length(%[1]s) OR contains(%[1]s, ' ') THEN trim(%[1]s) ELSE %[1]s END", expression)
	case kind != "DOUBLE":
		return "trim(CAST(" + expression + " AS VARCHAR))"
	}
	return fmt.Sprintf(`CASE WHEN abs(%[1]s) >= %[2]s AND isfinite(%[1]s) THEN error('numbers from %[2]s on are rounded in a column of the type %[3]s: write ids and times as integers or text')
		WHEN %[1]s = trunc(%[1]s) THEN CAST(TRY_CAST(%[1]s AS BIGINT) AS VARCHAR) ELSE CAST(%[1]s AS VARCHAR) END`, expression, exact, kind)
}

var identifier = regexp.MustCompile(`^[\pL_][\pL\d_]*$`)

// sqlUser finds the SQL values that a missing column user would silently turn into, outside of
// quotes.
var sqlUser = regexp.MustCompile(`(?i)'[^']*'|"[^"]*"|\b(user|current_user|session_user|current_role)\b`)

// bindColumn turns the value of an option into an SQL expression: a quoted column name, or an
// expression as it is. kind is the expression's type. A single word must be a column, because SQL
// has values such as user and current_date.
func (db *database) bindColumn(ctx context.Context, option, text, relation string) (expression, kind string, err error) {
	have, err := db.describeColumns(ctx, relation)
	if err != nil {
		return "", "", fmt.Errorf("%s: %w", option, err)
	}
	if c, ok := findColumn(have, text); ok {
		return duck.QuoteName(c.name), c.kind, nil
	}
	for _, c := range have {
		hasField := strings.Contains(c.kind, text+" ") || strings.Contains(c.kind, duck.QuoteName(text))
		if relation == "src" && identifier.MatchString(text) && hasField && strings.HasSuffix(c.kind, ")[]") {
			return "", "", fmt.Errorf("%s %q: there is no such column; the columns are: %s. If the list %q has the rows, the option sql reads them: SELECT unnest(%[4]q, recursive := true) FROM src1",
				option, text, columnNames(have), c.name)
		}
	}
	if identifier.MatchString(text) {
		return "", "", fmt.Errorf("%s %q: there is no such column; the columns are: %s. The option %s names a column or an expression; a CSV file without a line of names needs the option csv with header=false, lines above the names need skip=1, and another delimiter delim='::'",
			option, text, columnNames(have), option)
	}
	for _, found := range sqlUser.FindAllStringSubmatch(text, -1) {
		if _, ok := findColumn(have, found[1]); !ok && found[1] != "" {
			return "", "", fmt.Errorf("%s %q: there is no column %q; the columns are: %s", option, text, found[1], columnNames(have))
		}
	}
	if expression, err = db.editExpression(ctx, text, keepZones); err != nil {
		return "", "", fmt.Errorf("%s %q: %w", option, text, err)
	}
	expression = "(" + expression + "\n)" // the new line ends a comment
	is, err := db.describeColumns(ctx, "(SELECT "+expression+" AS v FROM "+relation+")")
	if err != nil {
		return "", "", fmt.Errorf("%s %q: %w; the columns are: %s%s", option, text, err, columnNames(have), adviseExpression(text, have, err))
	}
	return expression, is[0].kind, nil
}

// createTypedView creates a view of a relation for expressions that are no ids. If all values of a
// text column are numbers, times or true and false, the view has them as such. It only looks at
// columns that the expressions mention, and returns those with times.
func (db *database) createTypedView(ctx context.Context, name, relation string, expressions []string) (times []timeColumn, err error) {
	have, err := db.describeColumns(ctx, relation)
	if err != nil {
		return nil, err
	}
	mentioned := strings.ToLower(strings.Join(expressions, "\n"))
	var replaced, added []string
	for _, c := range have {
		if c.kind != "VARCHAR" || !strings.Contains(mentioned, strings.ToLower(c.name)) {
			continue
		}
		column := duck.QuoteName(c.name)
		typed, isTime, err := db.findType(ctx, relation, column)
		if err != nil {
			return nil, err
		}
		t := timeColumn{name: c.name, isISO: isTime}
		if typed != "" && !isTime && joining.MatchString(mentioned) {
			if t.isDigits, err = db.hasLeadingZeros(ctx, relation, column); err != nil {
				return nil, err
			}
		}
		if isTime || t.isDigits {
			added = append(added, presentSQL(column)+" AS "+duck.QuoteName(t.textName()))
		} else if typed == "" {
			var toMS string
			if toMS, t.err = db.findTimes(ctx, relation, c.name); toMS == "" {
				continue
			}
			added = append(added, "make_timestamp_ms("+toMS+") AS "+duck.QuoteName(t.timeName()))
		}
		if typed != "" {
			replaced = append(replaced, typed+" AS "+column)
		}
		if isTime || t.isDigits || typed == "" {
			times = append(times, t)
		}
	}
	list := "*"
	if len(replaced) > 0 {
		list = "* REPLACE (" + strings.Join(replaced, ", ") + ")"
	}
	list = strings.Join(append([]string{list}, added...), ", ")
	return times, db.Exec(ctx, "CREATE OR REPLACE VIEW "+name+" AS SELECT "+list+" FROM "+relation)
}

// presentSQL returns a text without blanks around it, or null if it stands for a missing value.
func presentSQL(text string) string {
	text = "trim(" + text + ")"
	return "CASE WHEN NOT " + missingSQL(text) + " THEN " + text + " END"
}

// findType returns the expression that converts a text column to the type of all its values, or "".
func (db *database) findType(ctx context.Context, relation, column string) (typed string, isTime bool, err error) {
	value := presentSQL(column)
	types := []string{
		"TRY_CAST(" + value + " AS BIGINT)",
		"TRY_CAST(" + db.decimalSQL(value) + " AS DOUBLE)",
		"make_timestamp_ms(" + dateSQL(value, "%Y-%m-%d") + ")",
		"CASE lower(" + value + ") WHEN 'true' THEN true WHEN 'false' THEN false END",
	}
	// A cast to an integer would round "1.5", and change "007".
	counts := []string{"count(CASE WHEN CAST(" + types[0] + " AS VARCHAR) = " + value + " THEN 1 END)"}
	for _, t := range types[1:] {
		counts = append(counts, "count("+t+")")
	}
	found := make([]int64, len(types))
	var all int64
	to := []any{&all}
	for i := range found {
		to = append(to, &found[i])
	}
	if err := db.QueryRow(ctx, "SELECT count("+value+"), "+strings.Join(counts, ", ")+" FROM "+relation, to...); err != nil {
		return "", false, err
	}
	for i, t := range types {
		if all > 0 && found[i] == all {
			return t, i == 2, nil
		}
	}
	return "", false, nil
}

// findTimes returns the expression that converts a text column to milliseconds since 1970, or "" if
// most values are no dates. problem tells why the column cannot be compared with a time.
func (db *database) findTimes(ctx context.Context, relation, name string) (toMS string, problem error) {
	column := duck.QuoteName(name)
	var isDate bool // of the first values
	sample := "SELECT coalesce(bool_or(" + splitTimeSQL("v") + ".date <> ''), false) FROM (SELECT " + column + " AS v FROM " + relation + " WHERE NOT " + missingSQL("trim("+column+")") + " LIMIT 100)"
	if err := db.QueryRow(ctx, sample, &isDate); err != nil || !isDate {
		return "", err
	}
	text, problem := db.replaceZones(ctx, relation, column)
	if problem != nil {
		text = column
	}
	readings, _, err := db.findReadings(ctx, relation, text)
	if err != nil || len(readings) == 0 {
		return "", err
	}
	var all, given int64
	best := readings[0]
	chosen := "NULL"
	if strings.HasPrefix(db.timeFormat, "%") {
		chosen = timeSQL(text, db.timeFormat)
	}
	if err := db.QueryRow(ctx, "SELECT count("+presentSQL(column)+"), count("+chosen+") FROM "+relation, &all, &given); err != nil {
		return "", err
	}
	if given > 0 && given >= best.rows {
		best.rows, best.toMS = given, chosen
	} else if other := findOtherReading(readings); other != "" {
		problem = db.refuseAmbiguousTime(ctx, best.format, other)
	}
	if 2*best.rows < all {
		return "", nil
	}
	if best.rows < all && !db.skipBad && problem == nil {
		var example string
		if err := db.QueryRow(ctx, "SELECT min("+presentSQL(column)+") FROM "+relation+" WHERE "+best.toMS+" IS NULL", &example); err != nil {
			return "", err
		}
		problem = fmt.Errorf("%d of %d values of the column %s are no dates of the format %s, such as %q: correct them, or leave them out with the option skip-bad", all-best.rows, all, name, best.format, example)
	}
	return best.toMS, problem
}
