package importer

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// database is a connection to a DuckDB in memory. DuckDB writes tables that do not fit into memory
// to a temporary folder. A database in a file would compress all tables, which takes most of the
// time.
type database struct {
	pool *sql.DB
	conn *sql.Conn
	dir  string

	headers     map[string]string // columns of CSV files, see readHeader
	reads       []readCall        // of the sources
	staged      string            // kind of the relation staged: TABLE or VIEW
	read        int64             // rows of the sources
	skipped     []string          // what the option skip-bad has left out, with counts
	brokenLines int64             // of all files so far
	itemReads   []readCall        // of the option items
	timeFormat  string            // of the sources, or that of the option
	csv         arguments         // the option
	skipBad     bool              // the option
	// expression for the times of the sources, if they are no column
	timeExpression string
	zonedLog       bool     // the expression returns times with a time zone
	oddTimes       string   // accepted times that are probably errors
	decisions      []string // for the user, see dataset.Meta.Import

	hasTexts, hasVectors bool // the tables described and vectors exist
	hasItemFeatures      bool // the table of items has features of a ranker
	hasDailyRequests     bool // the option
	hasUnwanted          bool // the table of listUnwanted exists
	vectorsAreText       bool // the file has vectors as text, whose non-numbers become nulls

	spool spool // has the user's vectors of the catalogue

	hasOneThread bool // see giveUpThreads
	keepsOrder   bool // the rowids of the table actions follow the sources

	options stored         // of an import
	ranking *rankingWriter // nil without a ranker's tables
	adding  bool           // the sources are added to a data set
	// joinedSources is the number of sources that together are the first one of a query; 0: one.
	joinedSources int

	firstMS, lastMS int64 // of the table actions
}

func openDatabase(ctx context.Context, dir string, o *Options) (*database, error) {
	pool, err := openDuckDB("")
	if err != nil {
		return nil, fmt.Errorf("start DuckDB: %w", err)
	}
	conn, err := pool.Conn(ctx)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start DuckDB: %w", err), pool.Close())
	}
	db := &database{pool: pool, conn: conn, dir: dir, headers: map[string]string{}, timeFormat: o.TimeFormat, skipBad: o.SkipBad}
	db.csv, _ = parseArguments(o.CSV) // checkTexts has refused other texts
	db.keepsOrder = o.Split == SplitLeaveOneOut
	settings := []string{
		"SET autoinstall_known_extensions = false", // an import must not fetch code
		"SET autoload_known_extensions = false",
		"SET TimeZone = 'UTC'", // the machine's time zone must not matter
		// Data sets store their users' expressions, which must keep the meaning of DuckDB 1.
		"SET lambda_syntax = 'ENABLE_SINGLE_ARROW'",
		"SET regex_match_operator_semantics = 'full'",
		"SET error_on_division_by_zero = false",
		"SET table_function_identifier_conversion = 'ENABLE_IMPLICIT_STRING'",
		"SET temp_directory = " + quoteText(dir),
		// Without this setting, queries sort where the order matters.
		fmt.Sprint("SET preserve_insertion_order = ", db.keepsOrder),
	}
	if o.Memory != "" {
		settings = append(settings, "SET memory_limit = "+quoteText(o.Memory))
	}
	if db.keepsOrder {
		settings = append(settings, "SET threads = 1") // also the rows of a join come in one order
	} else if o.Threads > 0 {
		settings = append(settings, fmt.Sprintf("SET threads = %d", o.Threads))
	}
	if err := db.exec(ctx, settings...); err != nil {
		return nil, errors.Join(err, db.close())
	}
	return db, nil
}

func (db *database) close() error {
	return errors.Join(db.spool.close(), db.conn.Close(), db.pool.Close())
}

// exec runs statements until one fails.
func (db *database) exec(ctx context.Context, statements ...string) error {
	for _, s := range statements {
		_, err := db.conn.ExecContext(ctx, s)
		if db.giveUpThreads(ctx, err) {
			_, err = db.conn.ExecContext(ctx, s)
		}
		if err != nil {
			return db.cleanError(err)
		}
	}
	return nil
}

// giveUpThreads goes on with one thread after a statement has run out of memory, and tells whether
// to try it again. Each thread needs memory for every column of a table, which no disk can replace.
func (db *database) giveUpThreads(ctx context.Context, err error) bool {
	if message, _ := duckDBMessage(err); db.hasOneThread || !strings.HasPrefix(message, "Out of Memory") {
		return false
	}
	db.hasOneThread = true
	_, err = db.conn.ExecContext(ctx, "SET threads = 1")
	return err == nil
}

// queryRow reads the only row of a query.
func (db *database) queryRow(ctx context.Context, query string, to ...any) error {
	if err := db.conn.QueryRowContext(ctx, query).Scan(to...); err != nil {
		return db.cleanError(err)
	}
	return nil
}

// queryRows reads each row of a query into to, and then calls f.
func (db *database) queryRows(ctx context.Context, query string, to []any, f func() error) (err error) {
	rows, err := db.conn.QueryContext(ctx, query)
	if err != nil {
		return db.cleanError(err)
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		if err := rows.Scan(to...); err != nil {
			return db.cleanError(err)
		}
		if err := f(); err != nil {
			return err
		}
	}
	if err := rows.Err(); err != nil {
		return db.cleanError(err)
	}
	return nil
}

// queryValues calls f with the driver's values of each row, without the locks and conversions of
// queryRows. f must not use the database.
func (db *database) queryValues(ctx context.Context, query string, f func([]driver.Value) error) error {
	return db.conn.Raw(func(conn any) (err error) {
		rows, err := conn.(driver.QueryerContext).QueryContext(ctx, query, nil)
		if err != nil {
			return db.cleanError(err)
		}
		defer func() { err = errors.Join(err, rows.Close()) }()
		row := make([]driver.Value, len(rows.Columns()))
		for ctx.Err() == nil {
			if err := rows.Next(row); errors.Is(err, io.EOF) {
				return nil
			} else if err != nil {
				return db.cleanError(err)
			}
			if err := f(row); err != nil {
				return err
			}
		}
		return ctx.Err()
	})
}

// queryTexts reads a query with one column.
func (db *database) queryTexts(ctx context.Context, query string) (out []string, err error) {
	var s string
	err = db.queryRows(ctx, query, []any{&s}, func() error { out = append(out, s); return nil })
	return out, err
}

// column is a column of a relation.
type column struct{ name, kind string }

// describeColumns lists the columns of a relation, which is a view or a query in parentheses.
func (db *database) describeColumns(ctx context.Context, relation string) (out []column, err error) {
	var c column
	query := "SELECT column_name, column_type FROM (DESCRIBE SELECT * FROM " + relation + ")"
	err = db.queryRows(ctx, query, []any{&c.name, &c.kind}, func() error { out = append(out, c); return nil })
	return out, err
}

// cleanError removes the parts of DuckDB's message that show the importer's query and its advice
// for programs, and names the user's files instead of their copies.
func (db *database) cleanError(err error) error {
	msg, ok := duckDBMessage(err)
	if !ok {
		return err
	}
	for _, end := range []string{"\n\nLINE ", "\nLINE ", "\nPossible ", "\nThe search space used was:", "\nThis limit was set by", "\nIt is possible that the encoding", "; Try setting"} {
		msg, _, _ = strings.Cut(msg, end)
	}
	switch {
	case strings.Contains(msg, "failed to offload"):
		msg += ": the disk has no room for temporary files: want more space in the folder of the new data set, or a higher limit with the option memory"
	case strings.HasPrefix(msg, "Out of Memory"):
		msg += ": want a higher limit with the option memory"
	}
	lines := strings.Split(strings.TrimSpace(strings.NewReplacer(db.copiesDir(), "", db.dir+"/", "").Replace(msg)), "\n")
	for i, line := range lines {
		lines[i] = printable.Escape(line)
	}
	return errors.New(strings.Join(lines, "\n"))
}

func quoteText(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

func quoteName(s string) string { return `"` + strings.ReplaceAll(s, `"`, `""`) + `"` }

func columnNames(columns []column) string {
	var out []string
	for _, c := range columns {
		if !strings.HasPrefix(c.name, optionPrefix) {
			out = append(out, printable.Escape(c.name))
		}
	}
	return strings.Join(out, ", ")
}

// findColumn finds a column by its name. Like DuckDB, it ignores case.
func findColumn(columns []column, name string) (column, bool) {
	for _, c := range columns {
		if strings.EqualFold(c.name, name) {
			return c, true
		}
	}
	return column{}, false
}
