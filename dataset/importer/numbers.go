package importer

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
)

// decimalSQL returns a text with the decimal point of SQL, if the option csv names a decimal comma
// or a separator of thousands. DuckDB's reader ignores both, because all columns are read as text.
// Other texts stay as they are.
func (db *database) decimalSQL(text string) string {
	point, thousands := db.csv.textOf("decimal_separator"), db.csv.textOf("thousands")
	if point != "," && thousands == "" {
		return text
	}
	if point != "," {
		point = "."
	} else if thousands == "" {
		thousands = "."
	}
	return fmt.Sprintf("CASE WHEN regexp_full_match(%[1]s, %[2]s) THEN replace(replace(%[1]s, %[3]s, ''), %[4]s, '.') ELSE %[1]s END",
		text, duck.QuoteText(numberPattern(point, thousands)), duck.QuoteText(thousands), duck.QuoteText(point))
}

// numberPattern matches a number with a decimal mark and a separator of thousands.
func numberPattern(point, thousands string) string {
	return `\s*[-+]?([0-9]+|[1-9][0-9]{0,2}(` + regexp.QuoteMeta(thousands) + `[0-9]{3})+)?(` + regexp.QuoteMeta(point) + `[0-9]+)?\s*`
}

// findDecimalMark sets f.hasPoints for a table other than the log, if the option csv names a
// decimal comma. Such a table may come from another program, whose 3.125 is not 3125.
//
// A value such as 7,5 or 7.5 shows the form of its column. Without one, the comma applies to a CSV
// file that has the log's delimiter.
func (db *database) findDecimalMark(ctx context.Context, f *feature, relation string, have []column, reads []readCall) error {
	f.hasPoints = false
	c, _ := findColumn(have, f.name)
	if !f.isNumber || c.kind != "VARCHAR" || db.csv.textOf("decimal_separator") != "," {
		return nil
	}
	isLocal := fmt.Sprintf("regexp_full_match(v, %s)", duck.QuoteText(numberPattern(",", cmp.Or(db.csv.textOf("thousands"), "."))))
	query := fmt.Sprintf(`SELECT coalesce(min(v) FILTER (contains(v, ',') AND %[1]s), ''),
		coalesce(min(v) FILTER (contains(v, '.') AND NOT %[1]s AND TRY_CAST(v AS DOUBLE) IS NOT NULL), '') FROM (SELECT %[2]s AS v FROM %[3]s)`,
		isLocal, duck.QuoteName(c.name), relation)
	var withComma, withPoint string
	if err := db.QueryRow(ctx, query, &withComma, &withPoint); err != nil {
		return err
	}
	if withComma != "" && withPoint != "" {
		return fmt.Errorf("numbers: %s has a decimal comma in %.60q, and a decimal point in %.60q%s: want one form in the whole column",
			f.name, withComma, withPoint, db.findValue(ctx, reads, f.name, withPoint))
	}
	isLikeLog := slices.ContainsFunc(reads, func(call readCall) bool {
		return call.function == "read_csv" && (!db.csv.has("delim") || call.arguments.textOf("delim") == db.csv.textOf("delim"))
	})
	f.hasPoints = withPoint != "" || withComma == "" && !isLikeLog
	return nil
}

// hasLeadingZeros tells whether a text column has only digits, and zeros in front of some values,
// as a time of day such as 083000 has.
func (db *database) hasLeadingZeros(ctx context.Context, relation, column string) (has bool, err error) {
	query := fmt.Sprintf(`SELECT coalesce(bool_and(regexp_full_match(v, '[0-9]+')) AND bool_or(len(v) > 1 AND starts_with(v, '0')), false)
		FROM (SELECT %s AS v FROM %s)`, presentSQL(column), relation)
	err = db.QueryRow(ctx, query, &has)
	return has, err
}

// adviseNumbers adds to the error of an expression the first value that keeps one of its columns
// from being a number, if most values look like numbers, and says how to read them.
func (db *database) adviseNumbers(ctx context.Context, err error, expression, view string) error {
	have, _ := db.describeColumns(ctx, view) // without columns, the error stays as it is
	words := identifiers.FindAllString(strings.ToLower(expression), -1)
	for _, c := range have {
		name := strings.ToLower(c.name)
		if c.kind != "VARCHAR" || !slices.Contains(words, name) && !slices.Contains(words, duck.QuoteName(name)) {
			continue
		}
		var all, numbers int64
		var example string
		query := fmt.Sprintf(`SELECT count(v), count(*) FILTER (regexp_full_match(v, '[^0-9]{0,4}[0-9][0-9.,'' ]*[^0-9]{0,4}')),
			coalesce(min(v) FILTER (TRY_CAST(v AS DOUBLE) IS NULL), '') FROM (SELECT %s AS v FROM %s)`, presentSQL(duck.QuoteName(c.name)), view)
		if db.QueryRow(ctx, query, &all, &numbers, &example) == nil && 2*numbers > all && example != "" {
			return fmt.Errorf("%w. The column %s is text, because %.60q is no number: the option csv with decimal_separator=',' "+
				"reads 1.234,50, and with thousands=',' 1,234.50; for other signs, write CAST(replace(%[4]s, '$', '') AS DOUBLE)",
				err, columnNames([]column{c}), example, duck.QuoteName(c.name))
		}
	}
	return err
}

// adviseJoin says how to join a day and a time that are numbers, if an expression for times joins
// columns.
func adviseJoin(expression string) string {
	if !joining.MatchString(strings.ToLower(expression)) {
		return ""
	}
	return "; for a day and a time as numbers, such as 20240105 and 83000: day || lpad(CAST(clock AS INTEGER)::VARCHAR, 6, '0')"
}

// identifiers matches the words and the quoted names of an expression.
var identifiers = regexp.MustCompile(`"(?:[^"]|"")*"|[\pL_][\pL\d_]*`)
