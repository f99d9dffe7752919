package importer

import (
	"context"
	"errors"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// database has the tables of an import or an addition, and what their readers have found out.
type database struct {
	*duck.Conn
	dir string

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
	hasLaterImpressions  bool // the option daily-requests or served
	hasUnwanted          bool // the table of listUnwanted exists
	vectorsAreText       bool // the file has vectors as text, whose non-numbers become nulls

	spool spool // has the user's vectors of the catalogue

	keepsOrder bool // the rowids of the table actions follow the sources

	options stored         // of an import
	ranking *rankingWriter // nil without a ranker's tables
	adding  bool           // the sources are added to a data set
	// joinedSources is the number of sources that together are the first one of a query; 0: one.
	joinedSources int

	firstMS, lastMS int64 // of the table actions
}

func openDatabase(ctx context.Context, dir string, o *Options) (_ *database, err error) {
	db := &database{dir: dir, headers: map[string]string{}, timeFormat: o.TimeFormat, skipBad: o.SkipBad}
	db.csv, _ = parseArguments(o.CSV) // checkTexts has refused other texts
	db.keepsOrder = o.Split == SplitLeaveOneOut
	settings := duck.Settings{Dir: dir, CopiesDir: db.copiesDir(), Memory: o.Memory, Threads: o.Threads, KeepsOrder: db.keepsOrder}
	if db.Conn, err = duck.Open(ctx, settings); err != nil {
		return nil, err
	}
	return db, nil
}

func (db *database) close() error { return errors.Join(db.spool.close(), db.Conn.Close()) }

// column is a column of a relation.
type column struct{ name, kind string }

// describeColumns lists the columns of a relation, which is a view or a query in parentheses.
func (db *database) describeColumns(ctx context.Context, relation string) (out []column, err error) {
	var c column
	query := "SELECT column_name, column_type FROM (DESCRIBE SELECT * FROM " + relation + ")"
	err = db.QueryRows(ctx, query, []any{&c.name, &c.kind}, func() error { out = append(out, c); return nil })
	return out, err
}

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
