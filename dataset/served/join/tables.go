// Package join joins the pages of a served log with actions, for a data set and for an experiment
// alike. It works in a DuckDB, where Tables creates these relations one after the other:
//
//	page_rows   the rows of the files of pages; a page's key is (file, sequence)
//	posted      the rows of the files of actions
//	answers     a row for each answer, whose rowid is the number of its page
//	acted       the posted actions, and those of a data set
//	owned       acted with the owner: the user of the page that the action names, or else its own
//	labelled    (page, i, l) with the bits of the labels that an item of a page has
//
// From answers on, the ids u and i have one spelling for each whole number.
package join

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/dataset/served"
)

// Tables has rows of a log in a database.
type Tables struct {
	db      *duck.Conn
	work    string // a folder for temporary files
	listing *Listing

	wanted     []string        // the features that page_rows gets, in small letters
	isLogged   map[string]bool // by feature
	hasColumns map[string]bool // of page_rows, for features
}

// RowTables names the table with the rows of each folder of a log. Both have the user in u.
var RowTables = map[string]string{served.PagesDir: "page_rows", served.ActionsDir: "posted"}

// NewTables creates page_rows and posted, without rows.
func NewTables(ctx context.Context, db *duck.Conn, work string, listing *Listing, wanted []string) (*Tables, error) {
	t := &Tables{db: db, work: work, listing: listing, wanted: wanted, isLogged: map[string]bool{}, hasColumns: map[string]bool{}}
	return t, db.Exec(ctx,
		`CREATE TABLE page_rows(file UBIGINT, sequence BIGINT, u VARCHAR, item VARCHAR, surface VARCHAR, "position" INTEGER, time_ms BIGINT,
			null_features VARCHAR, writer VARCHAR, received_us BIGINT, request VARCHAR, experiment VARCHAR, shares VARCHAR, arm VARCHAR,
			policies VARCHAR, lost_rows BIGINT, failed_requests BIGINT)`,
		"CREATE TABLE posted(u VARCHAR, item VARCHAR, time_ms BIGINT, action VARCHAR, request VARCHAR, received_us BIGINT, value DOUBLE)")
}

// ReadDates adds the rows of the servers' files.
func (t *Tables) ReadDates(ctx context.Context, dates []Date) error {
	err := t.listing.log.eachBatch(ctx, dates, served.PagesDir, t.work, func(from string) error { return t.readPages(ctx, from) })
	if err != nil {
		return err
	}
	return t.listing.log.eachBatch(ctx, dates, served.ActionsDir, t.work, func(from string) error {
		// Files from before 0.15 have no value.
		return t.db.Exec(ctx, `INSERT INTO posted SELECT "user", item, time_ms, action, request, received_us, value
			FROM (SELECT * `+from+` UNION ALL BY NAME SELECT NULL::DOUBLE AS value WHERE false)`)
	})
}

func (t *Tables) readPages(ctx context.Context, from string) error {
	have, features, err := t.addFeatureColumns(ctx, from)
	if err != nil {
		return err
	}
	columns := `hash(parse_filename(filename)) AS file, "user" AS u, item, surface, "position", time_ms`
	// Before 0.15, a writer's times never repeated, and it had no sequence and no null_features.
	if slices.Contains(have, "sequence") {
		columns += ", coalesce(sequence, received_us) AS sequence, null_features"
	} else {
		columns += ", received_us AS sequence"
	}
	// Only answers needs the other columns.
	columns += `, CASE WHEN "position" = 1 THEN split_part(parse_filename(filename), '-', 2) END AS writer`
	ofAnswers := []string{"received_us", "request", "experiment", "shares", "arm", "lost_rows", "failed_requests"}
	if slices.Contains(have, "policies") {
		ofAnswers = append(ofAnswers, "policies")
	}
	for _, name := range ofAnswers {
		columns += fmt.Sprintf(`, CASE WHEN "position" = 1 THEN %[1]s END AS %[1]s`, name)
	}
	return t.db.Exec(ctx, "INSERT INTO page_rows BY NAME SELECT "+columns+features+" "+from)
}

// addFeatureColumns gives page_rows the wanted features of some files. It returns all columns of
// the files, and those of the wanted features, each after a comma.
func (t *Tables) addFeatureColumns(ctx context.Context, from string) (have []string, features string, err error) {
	if have, err = t.db.QueryTexts(ctx, "SELECT column_name FROM (DESCRIBE "+from+")"); err != nil {
		return nil, "", err
	}
	for _, column := range have {
		kind := "DOUBLE"
		name, isFeature := strings.CutPrefix(column, served.NumberPrefix)
		if isFeature {
			t.isLogged[name] = true
		} else {
			kind = "VARCHAR"
			name, isFeature = strings.CutPrefix(column, served.TextPrefix)
		}
		if !isFeature || !slices.Contains(t.wanted, name) {
			continue
		}
		features += ", " + duck.QuoteName(column)
		t.hasColumns[column] = true
		if err := t.db.Exec(ctx, "ALTER TABLE page_rows ADD COLUMN IF NOT EXISTS "+duck.QuoteName(column)+" "+kind); err != nil {
			return nil, "", err
		}
	}
	return have, features, nil
}

// ListFeatures returns the features of all files that were read, sorted.
func (t *Tables) ListFeatures() []string { return slices.Sorted(maps.Keys(t.isLogged)) }

// FeatureSQL returns the number and the text of a wanted feature in a row r of page_rows.
func (t *Tables) FeatureSQL(name string) (number, text string) {
	choose := func(column, otherwise string) string {
		if t.hasColumns[column] {
			return "r." + duck.QuoteName(column)
		}
		return otherwise
	}
	return choose(served.NumberPrefix+name, "NULL::DOUBLE"), choose(served.TextPrefix+name, "NULL::VARCHAR")
}

// IsNullSQL is true if the row r has a feature without a value, and false if it has a value or
// lacks the feature. It is null for a file that does not tell.
func IsNullSQL(name string) string {
	return fmt.Sprintf("list_contains(string_split(r.null_features, %s), %s)", duck.QuoteText(served.NullSeparator), duck.QuoteText(name))
}

// WriteCopy writes one day of the table of a folder into a single file, which ReadCopy can read in
// place of thousands of the servers' files.
func (t *Tables) WriteCopy(ctx context.Context, dir string, date Date, path string) error {
	// A fixed order gives the same bytes each time, which an upload needs to continue.
	columns, order := "* EXCLUDE (value)", "ALL" // no label depends on a value
	if dir == served.PagesDir {
		columns, order = "*", `file, sequence, "position"`
	}
	return t.db.Exec(ctx, fmt.Sprintf("COPY (SELECT %s FROM %s WHERE time_ms >= %d AND time_ms < %d ORDER BY %s) TO %s (FORMAT parquet, COMPRESSION zstd)",
		columns, RowTables[dir], date.StartMS, date.StartMS+dayMS, order, duck.QuoteText(path)))
}

// ReadCopy adds the rows of a file from WriteCopy, whose Tables had the same wanted features.
func (t *Tables) ReadCopy(ctx context.Context, dir, path string) error {
	if _, _, err := t.addFeatureColumns(ctx, readSQL(path)); err != nil {
		return err
	}
	return t.db.Exec(ctx, "INSERT INTO "+RowTables[dir]+" BY NAME SELECT * EXCLUDE (filename) "+readSQL(path))
}

// FindAnswers creates answers and acted from the rows before a time. No rows may be added later.
func (t *Tables) FindAnswers(ctx context.Context, endMS int64) error {
	statements := []string{"CREATE TABLE writers(writer VARCHAR, written_us BIGINT, last_sequence BIGINT)"}
	for some := range slices.Chunk(t.listing.Writers, filesAtATime) {
		var rows []string
		for _, s := range some {
			rows = append(rows, fmt.Sprintf("(%s, %d, %d)", duck.QuoteText(s.Writer), s.WrittenUS, s.Sequence))
		}
		statements = append(statements, "INSERT INTO writers VALUES "+strings.Join(rows, ", "))
	}
	// A page was received before the status that covers it, even if the clock was ahead back then.
	// Of the answers to a repeated request, the first one counts: an earlier night may have added
	// it. A user has one arm, so beside the pages of an assigned arm, a named arm's pages are
	// previews.
	return t.db.Exec(ctx, append(statements, fmt.Sprintf(`CREATE TABLE answers AS
		SELECT *, row_number() OVER (PARTITION BY u, request ORDER BY received_us, file, sequence) > 1 AS is_repeat,
			shares IS NULL AND count(shares) OVER (PARTITION BY u, experiment, t // %d) > 0 AS is_preview
		FROM (SELECT file, sequence, writer, %s AS u, time_ms AS t, request, experiment, shares, policies, arm, lost_rows, failed_requests,
				CASE WHEN sequence <= last_sequence THEN least(received_us, written_us) ELSE received_us END AS received_us
			FROM page_rows LEFT JOIN writers USING (writer) WHERE "position" = 1 AND time_ms < %d)`, dayMS, duck.WholeNumberSQL("u"), endMS),
		"CREATE TABLE acted AS "+actedSQL("true", "(FROM posted WHERE time_ms < "+fmt.Sprint(endMS)+")"),
		"DROP TABLE posted")...)
}

// actedSQL turns a relation like posted into rows of acted. An action at midnight may have only a
// date, so it has happened at any time from t to last_t.
func actedSQL(isPosted, relation string) string {
	return fmt.Sprintf(`SELECT %s AS u, %s AS i, time_ms AS t, time_ms + if(time_ms %% %d = 0, %[3]d - 1, 0) AS last_t,
		action AS kind, request, %s AS is_posted, received_us, value FROM %s`, duck.WholeNumberSQL("u"), duck.WholeNumberSQL("item"), dayMS, isPosted, relation)
}

// AddOwnActions adds a Parquet file with the columns u, item, time_ms and action to acted.
func (t *Tables) AddOwnActions(ctx context.Context, path string) error {
	return t.db.Exec(ctx, "INSERT INTO acted "+actedSQL("false", "(SELECT *, NULL AS request, NULL AS received_us, NULL AS value "+readSQL(path)+")"))
}

// CountLost returns the rows that the servers have dropped in a time of their clocks. A page names
// the losses since its writer's last one, which count here if no status covers it.
func (t *Tables) CountLost(ctx context.Context, fromUS, untilUS int64) (rows int64, err error) {
	query := fmt.Sprintf(`SELECT CAST(coalesce(sum(lost_rows), 0) AS BIGINT) FROM answers LEFT JOIN writers USING (writer)
		WHERE received_us > %d AND received_us <= %d AND sequence > coalesce(last_sequence, 0)`, fromUS, untilUS)
	err = t.db.QueryRow(ctx, query, &rows)
	for _, s := range t.listing.Writers {
		rows += s.CountLost(fromUS, untilUS)
	}
	return rows, err
}
