// Package duck runs queries in a DuckDB in memory. The build tag lean leaves DuckDB out, and Open
// then fails.
package duck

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

// Conn is a connection to a DuckDB in memory. DuckDB writes tables that do not fit into memory to a
// temporary folder. A database in a file would compress all tables, which takes most of the time.
type Conn struct {
	pool     *sql.DB
	conn     *sql.Conn
	settings Settings

	hasOneThread bool // see giveUpThreads
}

// Settings are the options of Open.
type Settings struct {
	Dir string // for temporary files
	// CopiesDir has copies of the user's files below their own paths, which errors name instead.
	CopiesDir  string
	Memory     string // empty: DuckDB's limit
	Threads    int    // 0: all processors
	KeepsOrder bool   // the rowids of a table follow its sources
}

// Open starts a database.
func Open(ctx context.Context, s Settings) (*Conn, error) {
	pool, err := openDuckDB("")
	if err != nil {
		return nil, fmt.Errorf("start DuckDB: %w", err)
	}
	conn, err := pool.Conn(ctx)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start DuckDB: %w", err), pool.Close())
	}
	db := &Conn{pool: pool, conn: conn, settings: s}
	settings := []string{
		"SET autoinstall_known_extensions = false", // an import must not fetch code
		"SET autoload_known_extensions = false",
		"SET TimeZone = 'UTC'", // the machine's time zone must not matter
		// Data sets store their users' expressions, which must keep the meaning of DuckDB 1.
		"SET lambda_syntax = 'ENABLE_SINGLE_ARROW'",
		"SET regex_match_operator_semantics = 'full'",
		"SET error_on_division_by_zero = false",
		"SET table_function_identifier_conversion = 'ENABLE_IMPLICIT_STRING'",
		"SET temp_directory = " + QuoteText(s.Dir),
		// Without this setting, queries sort where the order matters.
		fmt.Sprint("SET preserve_insertion_order = ", s.KeepsOrder),
	}
	if s.Memory != "" {
		settings = append(settings, "SET memory_limit = "+QuoteText(s.Memory))
	}
	if s.KeepsOrder {
		settings = append(settings, "SET threads = 1") // also the rows of a join come in one order
	} else if s.Threads > 0 {
		settings = append(settings, fmt.Sprintf("SET threads = %d", s.Threads))
	}
	if err := db.Exec(ctx, settings...); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// Close frees the database.
func (db *Conn) Close() error { return errors.Join(db.conn.Close(), db.pool.Close()) }

// Exec runs statements until one fails.
func (db *Conn) Exec(ctx context.Context, statements ...string) error {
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
func (db *Conn) giveUpThreads(ctx context.Context, err error) bool {
	if message, _ := duckDBMessage(err); db.hasOneThread || !strings.HasPrefix(message, "Out of Memory") {
		return false
	}
	db.hasOneThread = true
	_, err = db.conn.ExecContext(ctx, "SET threads = 1")
	return err == nil
}

// QueryRow reads the only row of a query.
func (db *Conn) QueryRow(ctx context.Context, query string, to ...any) error {
	if err := db.conn.QueryRowContext(ctx, query).Scan(to...); err != nil {
		return db.cleanError(err)
	}
	return nil
}

// QueryRows reads each row of a query into to, and then calls f.
func (db *Conn) QueryRows(ctx context.Context, query string, to []any, f func() error) (err error) {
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

// QueryValues calls f with the driver's values of each row, without the locks and conversions of
// QueryRows. f must not use the database.
func (db *Conn) QueryValues(ctx context.Context, query string, f func([]driver.Value) error) error {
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

// QueryTexts reads a query with one column.
func (db *Conn) QueryTexts(ctx context.Context, query string) (out []string, err error) {
	var s string
	err = db.QueryRows(ctx, query, []any{&s}, func() error { out = append(out, s); return nil })
	return out, err
}

// cleanError removes the parts of DuckDB's message that show the importer's query and its advice
// for programs, and names the user's files instead of their copies.
func (db *Conn) cleanError(err error) error {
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
	lines := strings.Split(strings.TrimSpace(strings.NewReplacer(db.settings.CopiesDir, "", db.settings.Dir+"/", "").Replace(msg)), "\n")
	for i, line := range lines {
		lines[i] = printable.Escape(line)
	}
	return errors.New(strings.Join(lines, "\n"))
}

// IsUnreadable tells whether DuckDB fails to read all values of a Parquet file.
func IsUnreadable(ctx context.Context, file string) bool {
	db, err := openDuckDB("")
	if err != nil {
		return false
	}
	defer db.Close()
	rows, err := db.QueryContext(ctx, "SELECT bit_xor(hash(COLUMNS(*))) FROM read_parquet("+QuoteText(EscapePattern(file))+")")
	if err != nil {
		return true
	}
	for rows.Next() {
	}
	return errors.Join(rows.Err(), rows.Close()) != nil
}
