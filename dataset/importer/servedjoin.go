package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// This file joins the pages of a served log with actions, for a data set and for an experiment
// alike. It creates these relations, whose ids u and i have one spelling for each whole number:
//
//	page_rows   the rows of the files of pages, with a hash of the file's name
//	answers     a row for each answer, whose rowid is the number of its page
//	acted       (u, i, t, kind, request, is_posted)
//	owned       acted with the owner: the user of the page that the action names, or else its own
//	labelled    (page, i, l) with the bits of the labels that an item of a page has

// ServedLog is an open served log.
type ServedLog struct {
	Store checkpoints.Store
	Dir   string // the store's folder; empty: it is no local one, and its files are copied
}

func (l *ServedLog) listFiles(ctx context.Context) ([]served.File, error) {
	files, err := served.ListFiles(ctx, l.Store)
	if err == nil && !slices.ContainsFunc(files, func(f served.File) bool { return f.Dir == served.PagesDir }) {
		return nil, fmt.Errorf("%s has no pages: want the place of `ringleader serve --served`, whose files appear within a minute of an answer", l.Store.URL())
	}
	return files, err
}

// A server writes a file a minute, and DuckDB needs memory for each file of a query.
const filesAtATime = 256

// eachBatch calls use with queries for the rows of one table's files. Copies go into the folder
// work.
func (l *ServedLog) eachBatch(ctx context.Context, files []served.File, dir, work string, use func(from string) error) error {
	files = slices.DeleteFunc(slices.Clone(files), func(f served.File) bool { return f.Dir != dir })
	copies, done := filepath.Join(work, "served"), 0
	for some := range slices.Chunk(files, filesAtATime) {
		progress.Report(ctx, "reading the served log: files of "+dir, done, len(files))
		done += len(some)
		var paths []string
		copying, copyCtx := errgroup.WithContext(ctx)
		copying.SetLimit(copiesAtATime)
		for _, f := range some {
			path := filepath.Join(cmp.Or(l.Dir, copies), f.Name)
			if paths = append(paths, quoteText(escapePattern(path))); l.Dir == "" {
				copying.Go(func() error { return l.copyFile(copyCtx, f.Name, path) })
			}
		}
		err := copying.Wait()
		if err == nil {
			err = use("FROM read_parquet([" + strings.Join(paths, ", ") + "], union_by_name = true, filename = true, hive_partitioning = false)")
		}
		if err := errors.Join(err, os.RemoveAll(copies)); err != nil {
			return err
		}
	}
	return nil
}

func (l *ServedLog) copyFile(ctx context.Context, name, path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	body, err := l.Store.Open(ctx, name)
	if err != nil {
		return err
	}
	file, err := os.Create(path)
	if err == nil {
		_, err = io.Copy(file, body)
		err = errors.Join(err, file.Close())
	}
	return errors.Join(err, body.Close())
}

// findLongest returns the length of the longest window.
func findLongest(windows []served.Window) (ms int64) {
	for _, w := range windows {
		ms = max(ms, w.MS)
	}
	return ms
}

func startOfDate(date string) int64 {
	day, _ := time.Parse(time.DateOnly, date) // an impossible date is before all others
	return day.UnixMilli()
}

// loadServed creates page_rows, answers and acted with the rows from fromMS to before endMS. Of the
// features, page_rows gets the wanted ones that the log has. It returns the names of all logged
// features, or errNoRows if no file of pages has such a date.
func (db *database) loadServed(ctx context.Context, log *ServedLog, files []served.File, fromMS, endMS int64, wanted []string) (logged []string, _ error) {
	files = slices.DeleteFunc(slices.Clone(files), func(f served.File) bool {
		return startOfDate(f.Date)+dayMS <= fromMS || startOfDate(f.Date) >= endMS
	})
	if !slices.ContainsFunc(files, func(f served.File) bool { return f.Dir == served.PagesDir }) {
		return nil, errNoRows
	}
	err := db.exec(ctx, `CREATE TABLE page_rows(file UBIGINT, received_us BIGINT, "user" VARCHAR, item VARCHAR, surface VARCHAR, "position" INTEGER,
			time_ms BIGINT, request VARCHAR, experiment VARCHAR, shares VARCHAR, arm VARCHAR, lost_rows BIGINT, failed_requests BIGINT)`,
		"CREATE TABLE acted(u VARCHAR, i VARCHAR, t BIGINT, kind VARCHAR, request VARCHAR, is_posted BOOLEAN, received_us BIGINT)")
	if err != nil {
		return nil, err
	}
	inTime := fmt.Sprintf(" WHERE time_ms >= %d AND time_ms < %d", fromMS, endMS)
	isLogged := map[string]bool{}
	err = log.eachBatch(ctx, files, served.PagesDir, db.dir, func(from string) error {
		have, err := db.describeColumns(ctx, "("+from+")")
		if err != nil {
			return err
		}
		var statements []string
		columns := `hash(parse_filename(filename)) AS file, received_us, "user", item, surface, "position", time_ms, lost_rows, failed_requests`
		// only answers needs them
		for _, name := range []string{"request", "experiment", "shares", "arm"} {
			columns += fmt.Sprintf(`, CASE WHEN "position" = 1 THEN %[1]s END AS %[1]s`, name)
		}
		for _, c := range have {
			name, isFeature := strings.CutPrefix(c.name, served.NumberPrefix)
			if isFeature {
				isLogged[name] = true
			} else {
				name, isFeature = strings.CutPrefix(c.name, served.TextPrefix)
			}
			if isFeature && slices.Contains(wanted, name) {
				columns += ", " + quoteName(c.name)
				statements = append(statements, "ALTER TABLE page_rows ADD COLUMN IF NOT EXISTS "+quoteName(c.name)+" "+c.kind)
			}
		}
		return db.exec(ctx, append(statements, "INSERT INTO page_rows BY NAME SELECT "+columns+" "+from+inTime)...)
	})
	if err != nil {
		return nil, err
	}
	err = log.eachBatch(ctx, files, served.ActionsDir, db.dir, func(from string) error {
		return db.exec(ctx, "INSERT INTO acted SELECT "+wholeNumberSQL(`"user"`)+", "+wholeNumberSQL("item")+", time_ms, action, request, true, received_us "+from+inTime)
	})
	if err != nil {
		return nil, err
	}
	// Of the answers to a repeated request, the first one counts: an earlier night may have added
	// it. A user has one arm, so beside the pages of an assigned arm, a named arm's pages are
	// previews.
	return slices.Sorted(maps.Keys(isLogged)), db.exec(ctx, fmt.Sprintf(`CREATE TABLE answers AS
		SELECT file, received_us, %s AS u, time_ms AS t, request, experiment, shares, arm, lost_rows, failed_requests,
			row_number() OVER (PARTITION BY u, request ORDER BY received_us, file) > 1 AS is_repeat,
			shares IS NULL AND count(shares) OVER (PARTITION BY u, experiment, time_ms // %d) > 0 AS is_preview
		FROM page_rows WHERE "position" = 1`, wholeNumberSQL(`"user"`), dayMS))
}

// seenSQL joins each row r of a page that counts with its answer a.
const seenSQL = "page_rows r JOIN answers a ON a.file = r.file AND a.received_us = r.received_us AND NOT a.is_repeat AND NOT a.is_preview AND a.u IS NOT NULL"

// findTypes returns the action types that give a window's label, and a name that none of the known
// types has. Names ignore case. The only type of a log without types gives the only label.
func findTypes(w served.Window, labels int, known []string) (types []string, unknown string) {
	names := w.Types
	if len(names) == 0 {
		if names = []string{w.Label}; labels == 1 && slices.Equal(known, []string{onlyType}) {
			return known, ""
		}
	}
	for _, name := range names {
		found := spelling.FindType(name, known, slices.Repeat([]bool{true}, len(known)))
		if types = append(types, found); !slices.Contains(known, found) {
			unknown = name
		}
	}
	return types, unknown
}

// quoteTexts returns the list within the parentheses of IN.
func quoteTexts(texts []string) string {
	var quoted []string
	for _, text := range texts {
		quoted = append(quoted, quoteText(text))
	}
	return strings.Join(quoted, ", ")
}

// labelPages creates owned and labelled. types has the action types of each window.
//
// An action labels one page within its window: the one that it names, or else the user's last one
// with its item. The named page may also be later than the action, since clocks differ. It may
// be another user's if no other page has its id, because visitors log in between a page and a
// purchase.
func (db *database) labelPages(ctx context.Context, windows []served.Window, types [][]string) error {
	statements := []string{
		`CREATE TABLE owners AS SELECT request, any_value(u) AS u FROM answers SEMI JOIN acted USING (request)
			WHERE NOT is_repeat GROUP BY request HAVING count(*) = 1`,
		"CREATE VIEW owned AS SELECT x.*, coalesce(o.u, x.u) AS owner FROM acted x LEFT JOIN owners o USING (request)",
		`CREATE TABLE chances AS SELECT * FROM (SELECT a.rowid AS page, a.u, a.t, a.request, ` + wholeNumberSQL("r.item") + ` AS i FROM ` + seenSQL + `)
			SEMI JOIN (SELECT unnest([u, owner]) AS u, i FROM owned) USING (u, i)`,
		"CREATE TABLE last_chances AS SELECT u, i, t, arg_max(page, request) AS page FROM chances GROUP BY u, i, t",
		"CREATE TABLE label_bits(page BIGINT, i VARCHAR, l BIGINT)",
	}
	for l, w := range windows {
		// A posted action is in the shop's own log too, where it lacks its request and has another
		// time. A join would pair all actions of a busy user with each other.
		statements = append(statements, fmt.Sprintf(`INSERT INTO label_bits
			SELECT coalesce(named.page, CASE WHEN x.t - last.t < %[1]d THEN last.page END), x.i, %[2]d
			FROM (FROM owned WHERE kind IN (%[3]s) QUALIFY is_posted OR NOT bool_or(is_posted) OVER (
				PARTITION BY u, i, kind ORDER BY t RANGE BETWEEN %[1]d - 1 PRECEDING AND %[1]d - 1 FOLLOWING)) x
			LEFT JOIN chances named ON named.u = x.owner AND named.i = x.i AND named.request = x.request AND abs(x.t - named.t) < %[1]d
			ASOF LEFT JOIN last_chances last ON last.u = x.u AND last.i = x.i AND x.t >= last.t`, w.MS, 1<<l, quoteTexts(types[l])))
	}
	return db.exec(ctx, append(statements,
		"CREATE TABLE labelled AS SELECT page, i, bit_or(l) AS l FROM label_bits WHERE page IS NOT NULL GROUP BY page, i",
		"DROP TABLE chances", "DROP TABLE last_chances", "DROP TABLE label_bits")...)
}

// labelledSQL is seenSQL with the labels x.l of each row, which are null if it has none.
var labelledSQL = seenSQL + " LEFT JOIN labelled x ON x.page = a.rowid AND x.i = " + wholeNumberSQL("r.item")
