package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
)

var errEmptyFile = errors.New("the file is empty")

// readCall is a call of a DuckDB function that reads files of the same kind.
type readCall struct {
	function  string
	arguments arguments
	files     []sourceFile
}

func (c *readCall) sql() string {
	return c.function + "(" + c.pathsSQL() + ", " + c.arguments.sql() + ")"
}

func (c *readCall) pathsSQL() string {
	var paths []string
	for _, f := range c.files {
		paths = append(paths, duck.QuoteText(duck.EscapePattern(cmp.Or(f.copy, f.path))))
	}
	return "[" + strings.Join(paths, ", ") + "]"
}

// selectFilledRows returns a query for the rows of a call. Like an empty line, a line of a CSV file
// that only has delimiters is no row.
func (db *database) selectFilledRows(ctx context.Context, c *readCall) (string, error) {
	query := "SELECT * FROM " + c.sql()
	if c.function != "read_csv" {
		return query, nil
	}
	columns, err := db.ownColumns(ctx, c)
	if len(columns) > 0 {
		query += " WHERE coalesce(" + strings.Join(columns, ", ") + ") IS NOT NULL"
	}
	return query, err
}

// ownColumns returns the quoted names of the columns in the files, without those in the names of
// folders.
func (db *database) ownColumns(ctx context.Context, c *readCall) (columns []string, err error) {
	have, err := db.describeColumns(ctx, c.sql())
	fromFolders := partitionKeys(c.files[0].path)
	for _, column := range have {
		if !slices.Contains(fromFolders, column.name) {
			columns = append(columns, duck.QuoteName(column.name))
		}
	}
	return columns, err
}

// planReads finds the files of sources, and groups those that DuckDB can read with one call.
func (db *database) planReads(ctx context.Context, sources []string, csv arguments, o *Options) ([]readCall, error) {
	paths, err := findFiles(sources...)
	if err != nil {
		return nil, err
	}
	named, err := o.findEncoding(csv)
	if err != nil {
		return nil, err
	}
	csv = maps.Clone(csv)
	delete(csv, "encoding")
	var calls []readCall
	for _, path := range paths {
		f, err := db.openSourceFile(ctx, path, named)
		if err != nil {
			return nil, err
		}
		if f.isBlank() {
			continue
		}
		call := readCall{function: "read_parquet", arguments: arguments{"union_by_name": "true", "binary_as_string": "true", "hive_types_autocast": "false"}}
		switch f.format {
		case formatCSV:
			call.function = "read_csv"
			if call.arguments, err = db.csvArguments(ctx, &f, csv); err != nil {
				return nil, err
			}
		case formatJSON:
			call.function, call.arguments = "read_json", arguments{"format": jsonFormat(f.head, o.SkipBad), "compression": duck.QuoteText(f.compression), "hive_types_autocast": "false"}
		}
		f.head = nil // a folder may have thousands of files
		i := slices.IndexFunc(calls, func(c readCall) bool {
			return c.function == call.function && maps.Equal(c.arguments, call.arguments) && slices.Equal(partitionKeys(c.files[0].path), partitionKeys(path))
		})
		if i < 0 {
			i, calls = len(calls), append(calls, call)
		}
		calls[i].files = append(calls[i].files, f)
	}
	if err := checkCompressed(ctx, calls); err != nil {
		return nil, err
	}
	var filled []readCall
	for i := range calls {
		if calls[i].function == "read_json" {
			err = db.addJSONColumns(ctx, &calls[i])
			if errors.Is(err, errEmptyFile) && len(calls) > 1 {
				continue // the other files may have rows
			} else if err != nil {
				return nil, err
			}
		}
		if err := db.keepOwnColumns(ctx, &calls[i]); err != nil {
			return nil, err
		}
		filled = append(filled, calls[i])
	}
	if len(filled) == 0 {
		return nil, fmt.Errorf("%s: %w", sources[0], errEmptyFile)
	}
	return filled, nil
}

var partition = regexp.MustCompile(`([^/=]+)=[^/]*/`)

// partitionKeys returns the columns in the names of a file's folders, such as day=2024-03-01.
func partitionKeys(path string) (keys []string) {
	for _, found := range partition.FindAllStringSubmatch(path, -1) {
		keys = append(keys, found[1])
	}
	return keys
}

// keepOwnColumns reads no columns from the names of folders if the files have a column of the same
// name, which may say more: the folder ts=2024-03-01 has only the day of a time.
func (db *database) keepOwnColumns(ctx context.Context, c *readCall) error {
	keys := partitionKeys(c.files[0].path)
	if len(keys) == 0 || c.arguments.has("hive_partitioning") {
		return nil
	}
	own := readCall{function: c.function, arguments: c.arguments.with("hive_partitioning", "false"), files: c.files[:1]}
	have, err := db.describeColumns(ctx, own.sql())
	for _, key := range keys {
		if _, ok := findColumn(have, key); ok {
			c.arguments = own.arguments
		}
	}
	return err
}

// loadFiles gives the rows of sources a name in the database.
func (db *database) loadFiles(ctx context.Context, name string, sources []string, csv string, o *Options) ([]readCall, error) {
	format, err := parseArguments(csv)
	if err != nil {
		return nil, err
	}
	if log, err := parseArguments(o.CSV); err == nil && log.has("encoding") && !format.has("encoding") {
		format["encoding"] = log["encoding"]
	}
	calls, err := db.planReads(ctx, sources, format, o)
	if err != nil {
		return nil, err
	}
	db.describeBuried(o, sources)
	rejected, err := db.createRows(ctx, name, calls)
	if err != nil && len(sources) == 1 {
		return nil, fmt.Errorf("%s: %w", sources[0], err)
	} else if err != nil {
		return nil, err
	}
	if rejected != nil {
		if !o.SkipBad {
			return nil, rejected
		}
		db.brokenLines += rejected.lines
		db.skipped = append(db.skipped, fmt.Sprintf("%d broken lines", rejected.lines))
	}
	if format.has("quote") {
		return calls, nil
	}
	return calls, db.checkQuotes(ctx, name, calls)
}

// createRows creates the relation with the rows of files. CSV and JSON files are copied to a table,
// because DuckDB would otherwise read the files again for each query. rejected are the lines that
// DuckDB cannot split into columns.
func (db *database) createRows(ctx context.Context, name string, calls []readCall) (rejected *rejectedLines, err error) {
	kind := "VIEW"
	var parts []string
	for _, c := range calls {
		if c.function != "read_parquet" {
			kind = "TABLE"
		}
		part, err := db.selectFilledRows(ctx, &c)
		if err != nil {
			return nil, err
		}
		parts = append(parts, part)
	}
	if err := db.forgetRejects(ctx); err != nil {
		return nil, err
	}
	if err := db.Exec(ctx, "CREATE OR REPLACE "+kind+" "+name+" AS "+strings.Join(parts, " UNION ALL BY NAME ")); err != nil {
		return nil, err
	}
	return db.findRejects(ctx)
}

// loadSources creates the relation src with the rows of all sources. For a query of the user, it
// creates src1, src2, … instead.
func (db *database) loadSources(ctx context.Context, o *Options) (err error) {
	if o.SQL == "" {
		db.reads, err = db.loadFiles(ctx, "src", o.Sources, o.CSV, o)
		return err
	}
	rest := o.Sources
	for i := 0; len(rest) > 0; i++ {
		sources := rest[:1]
		if i == 0 {
			sources = rest[:max(1, db.joinedSources)]
		}
		rest = rest[len(sources):]
		calls, err := db.loadFiles(ctx, fmt.Sprintf("src%d", i+1), sources, o.CSV, o)
		if err != nil {
			return err
		}
		db.reads = append(db.reads, calls...)
	}
	return nil
}

// scanFiles runs queries that read all rows of files. DuckDB cannot divide a row group of Parquet
// among threads, and the calling thread spins while another one reads it. So a file with a single
// row group is read by the calling thread alone, in the same time and with half the CPU time.
func (db *database) scanFiles(ctx context.Context, o *Options, reads []readCall, f func() error) error {
	if o.SQL != "" || len(reads) != 1 || len(reads[0].files) != 1 || reads[0].function != "read_parquet" {
		return f()
	}
	var groups, threads int
	query := "SELECT num_row_groups, current_setting('threads') FROM parquet_file_metadata(" + reads[0].pathsSQL() + ")"
	if err := db.QueryRow(ctx, query, &groups, &threads); err != nil || groups > 1 {
		return f() // which has the better message for a damaged file
	}
	if err := db.Exec(ctx, "SET threads = 1"); err != nil {
		return err
	}
	if err := f(); err != nil {
		return err
	}
	return db.Exec(ctx, fmt.Sprint("SET threads = ", threads))
}

// inFileOrder runs queries that number the rows of a file.
func (db *database) inFileOrder(ctx context.Context, f func() error) error {
	if err := db.Exec(ctx, "SET preserve_insertion_order = true"); err != nil {
		return err
	}
	defer db.Exec(ctx, fmt.Sprint("SET preserve_insertion_order = ", db.keepsOrder))
	return f()
}

// findValue returns the first place of a value in a column of files, such as " in log.csv line
// 302". A missing value may come from a file without the column. It returns "" if the column is an
// expression.
func (db *database) findValue(ctx context.Context, reads []readCall, column, value string) (place string) {
	isColumn, without := false, ""
	for _, c := range reads {
		for _, f := range c.files {
			one := readCall{function: c.function, arguments: maps.Clone(c.arguments), files: []sourceFile{f}}
			if one.arguments.has("store_rejects") {
				delete(one.arguments, "store_rejects")
				one.arguments["ignore_errors"] = "true"
			}
			have, err := db.describeColumns(ctx, one.sql())
			found, ok := findColumn(have, column)
			if err != nil {
				continue
			}
			if !ok {
				without = cmp.Or(without, fmt.Sprintf(" in %s, which has the columns %s", f.path, columnNames(have)))
				continue
			}
			isColumn = true
			// Quoted values may have several lines.
			lines, first, unit := "0", 1, "line"
			switch c.function {
			case "read_parquet":
				unit = "row"
			case "read_csv":
				first += c.arguments.skippedLines()
				if c.arguments["header"] == "true" {
					first++
				}
				for _, h := range have {
					lines += " + len(coalesce(" + duck.QuoteName(h.name) + ", '')) - len(replace(coalesce(" + duck.QuoteName(h.name) + ", ''), chr(10), ''))"
				}
			}
			var n int64
			query := fmt.Sprintf(`SELECT CAST(n AS BIGINT) FROM (SELECT %s AS v, %d + sum(1 + %s) OVER (ROWS UNBOUNDED PRECEDING) - 1 - (%s) AS n FROM %s)
				WHERE coalesce(trim(CAST(v AS VARCHAR)), '') = %s ORDER BY n LIMIT 1`, duck.QuoteName(found.name), first, lines, lines, one.sql(), duck.QuoteText(value))
			err = db.inFileOrder(ctx, func() error { return db.QueryRows(ctx, query, []any{&n}, func() error { return nil }) })
			if err == nil && n > 0 {
				return fmt.Sprintf(" in %s %s %d", f.path, unit, n)
			}
		}
	}
	if isColumn && value == "" {
		return without
	}
	return ""
}
