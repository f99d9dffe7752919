package importer

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
)

// separatorLine is a first line such as sep=; which Excel writes and reads.
var separatorLine = regexp.MustCompile(`(?i)^"?sep=(.)"?\r?\n`)

// csvArguments returns the arguments of DuckDB's read_csv for a file. The columns come from the
// first line, and all of them are text. So a value in one row cannot change how others are read.
func (db *database) csvArguments(ctx context.Context, f *sourceFile, user arguments) (arguments, error) {
	if f.copy != "" { // its lines end with LF, whatever the original has
		user = maps.Clone(user)
		delete(user, "new_line")
	}
	all := arguments{"hive_types_autocast": "false", "compression": duck.QuoteText(f.compression)}
	if !user.has("ignore_errors") {
		all["store_rejects"] = "true"
	}
	if user.has("columns") {
		maps.Copy(all, user)
		return all, nil
	}
	if user.has("names") && !user.has("header") {
		return nil, errors.New("csv: with names, want also header=true if the first line has names, or header=false if it has values")
	}
	format := arguments{"quote": `'"'`, "escape": `'"'`, "header": "true", "comment": "''"}
	if user.has("quote") {
		delete(format, "escape")
	}
	if excel := separatorLine.FindSubmatch(f.head); excel != nil && !user.has("skip") && !user.has("delim") {
		format["skip"], format["delim"] = "1", duck.QuoteText(string(excel[1]))
	}
	maps.Copy(format, user)
	head := firstLines(f.head, format)
	if !format.has("delim") {
		format["delim"] = duck.QuoteText(findDelimiter(head))
	}
	columns, err := db.readHeader(ctx, head, format)
	if err != nil && strings.Contains(err.Error(), "not utf-8 encoded") {
		return nil, fmt.Errorf("%s line 1: This file is not utf-8 encoded: describe the format with the option csv, such as %s", f.path, adviseEncoding)
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w", f.path, err)
	}
	maps.Copy(all, format)
	delete(all, "names")
	all["auto_detect"], all["columns"] = "false", columns
	return all, nil
}

// repeatedName matches the name that DuckDB gives to a second column of the same name.
var repeatedName = regexp.MustCompile(`^(.+)_[0-9]+$`)

// readHeader lets DuckDB read the names of the columns from the first lines of a file. Most files
// of a folder have the same lines.
func (db *database) readHeader(ctx context.Context, head []byte, format arguments) (string, error) {
	key := format.sql() + "\n" + string(head)
	if known, ok := db.headers[key]; ok {
		return known, nil
	}
	path := filepath.Join(db.dir, "head.csv")
	if err := os.WriteFile(path, head, 0o600); err != nil {
		return "", err
	}
	call := readCall{function: "read_csv", files: []sourceFile{{path: path}}, arguments: format.with("all_varchar", "true").with("hive_partitioning", "false")}
	have, err := db.describeColumns(ctx, call.sql())
	if err != nil {
		return "", err
	}
	nameRepeated(have, head)
	var columns []string
	for _, c := range have {
		columns = append(columns, duck.QuoteText(c.name)+": 'VARCHAR'")
	}
	db.headers[key] = "{" + strings.Join(columns, ", ") + "}"
	return db.headers[key], nil
}

// nameRepeated adds the place to the names of columns that have the same one, so that an option can
// only name one of them: "price (column 3)".
func nameRepeated(columns []column, head []byte) {
	for i := range columns {
		twice := repeatedName.FindStringSubmatch(columns[i].name)
		if twice == nil || bytes.Contains(head, []byte(columns[i].name)) {
			continue
		}
		columns[i].name = fmt.Sprintf("%s (column %d)", twice[1], i+1)
		if first := slices.IndexFunc(columns[:i], func(c column) bool { return strings.EqualFold(c.name, twice[1]) }); first >= 0 {
			columns[first].name = fmt.Sprintf("%s (column %d)", twice[1], first+1)
		}
	}
}

// firstLines returns the line with the names of the columns, after the lines that the user skips. A
// name in quotes may have several lines.
func firstLines(head []byte, format arguments) []byte {
	end, lines := 0, 1+format.skippedLines()
	comment, isOpen := format.textOf("comment"), false
	for ; lines > 0; lines-- {
		if comment != "" && bytes.HasPrefix(head[end:], []byte(comment)) {
			lines++
		}
		next := bytes.IndexByte(head[end:], '\n')
		if next < 0 {
			return head
		}
		if isOpen = isOpen != (bytes.Count(head[end:end+next], []byte(`"`))%2 == 1); isOpen {
			lines++
		}
		end += next + 1
	}
	return head[:end]
}

// findDelimiter returns the most frequent of the usual delimiters, outside of quotes. Hive writes
// \x01.
func findDelimiter(line []byte) string {
	line = regexp.MustCompile(`"[^"]*"`).ReplaceAll(line, nil)
	best, most := ",", 0
	for _, d := range []string{",", ";", "\t", "|", "\x01"} {
		if n := bytes.Count(line, []byte(d)); n > most {
			best, most = d, n
		}
	}
	return best
}

// rejectedLines are the lines of CSV files that DuckDB cannot split into the columns. It is an
// error that names the first one.
type rejectedLines struct {
	lines         int64
	path          string
	line          int64
	message, text string
}

func (r *rejectedLines) Error() string {
	advice := "skip=1 (lines above the names of the columns), delim='|' or comment='#'"
	for _, a := range []struct{ in, sign, advice string }{
		{r.text, `\"`, `escape='\' (quotes are written as \")`}, {r.message, "utf-8", adviseEncoding},
		{r.message, "quote", "quote='' (no value is in quotes)"}, {r.message, "Maximum line size", "max_line_size=20000000"},
	} {
		if strings.Contains(a.in, a.sign) {
			advice = a.advice
			break
		}
	}
	return fmt.Sprintf("%s line %d: %s In %q. %d such lines: describe the format with the option csv, such as %s, correct the lines, or leave them out with the option skip-bad",
		r.path, r.line, r.message, r.text, r.lines, advice)
}

// checkQuotes refuses a CSV file in which quotes take whole rows into a value, because its program
// writes quotes like other characters. A value with n ends of rows has n times the delimiters of a
// row. Texts of several lines have other numbers.
func (db *database) checkQuotes(ctx context.Context, name string, calls []readCall) error {
	for _, c := range calls {
		delimiter := c.arguments.textOf("delim")
		if c.function != "read_csv" || delimiter == "" {
			continue
		}
		columns, err := db.ownColumns(ctx, &c)
		if err != nil {
			return err
		}
		for _, column := range columns {
			var texts, broken int64
			var example string
			query := fmt.Sprintf(`SELECT count(*), count(*) FILTER (is_broken), coalesce(min(v) FILTER (is_broken), '') FROM (
				SELECT v, len(v) - len(replace(v, %[1]s, '')) = %[2]d * (len(v) - len(replace(v, chr(10), ''))) AS is_broken FROM (SELECT %[3]s AS v FROM %[4]s) WHERE contains(v, chr(10)))`,
				duck.QuoteText(delimiter), len(delimiter)*(len(columns)-1), column, name)
			if err := db.QueryRow(ctx, query, &texts, &broken, &example); err != nil {
				return err
			}
			if 2*broken > texts {
				return fmt.Errorf("%s: %d values of the column %s have whole rows in them, such as %.60q%s: use the option csv with quote='' if quotes are a part of the values, or with quote='\"' if the values are right",
					c.files[0].path, broken, column, example, db.findValue(ctx, calls, strings.Trim(column, `"`), strings.TrimSpace(example)))
			}
		}
	}
	return nil
}

// findRejects returns the rejected lines of the last query, or nil.
func (db *database) findRejects(ctx context.Context) (*rejectedLines, error) {
	if has, err := db.hasRejects(ctx); err != nil || !has {
		return nil, err
	}
	var r rejectedLines
	// A quote that is not closed takes several lines with it.
	query := `SELECT file_path, line, message, text, CAST(sum(lines) OVER () AS BIGINT) FROM (
			SELECT file_path, line, min(error_message) AS message, coalesce(min(csv_line), '') AS text, 1 + len(text) - len(replace(text, chr(10), '')) AS lines
			FROM reject_errors JOIN reject_scans USING (scan_id, file_id) WHERE trim(coalesce(csv_line, '-')) <> '' GROUP BY ALL)
		ORDER BY file_path, line LIMIT 1`
	if err := db.QueryRows(ctx, query, []any{&r.path, &r.line, &r.message, &r.text, &r.lines}, func() error { return nil }); err != nil || r.lines == 0 {
		return nil, err
	}
	r.path = strings.TrimPrefix(r.path, db.copiesDir())
	r.text, _, _ = strings.Cut(r.text, "\n")
	r.text = r.text[:min(len(r.text), 200)]
	return &r, nil
}

// hasRejects tells whether DuckDB has its tables of rejected lines.
func (db *database) hasRejects(ctx context.Context) (bool, error) {
	var tables int
	err := db.QueryRow(ctx, "SELECT count(*) FROM duckdb_tables() WHERE table_name = 'reject_errors'", &tables)
	return tables > 0, err
}

// forgetRejects empties DuckDB's table of rejected lines.
func (db *database) forgetRejects(ctx context.Context) error {
	if has, err := db.hasRejects(ctx); err != nil || !has {
		return err
	}
	return db.Exec(ctx, "DELETE FROM reject_errors")
}

// hasMixedLineEnds tells whether some lines of a text end with CR LF, and others with LF. DuckDB
// cannot read such a CSV file. Copying every file would make this scan unnecessary, but takes five
// times as long, and needs room for the whole log, uncompressed. Later reads report any error.
func hasMixedLineEnds(ctx context.Context, path string) bool {
	text, _, err := openText(ctx, path)
	if err != nil {
		return false
	}
	defer text.Close() // the file is only read
	windows, others := false, false
	lines := bufio.NewReaderSize(text, headBytes)
	for !windows || !others {
		line, err := lines.ReadSlice('\n')
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return false
		}
		if err == nil {
			isWindows := bytes.HasSuffix(line, []byte("\r\n"))
			windows, others = windows || isWindows, others || !isWindows
		}
	}
	return true
}
