package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
)

// Most ids that are alike are only reported (alike.go). Two kinds are rewritten in the table
// actions, since exports change them from one file to the next. Ids that a data set has already
// are never rewritten. They are in the table names, which is empty in an import.
// Package internal/spelling applies the same rules to single ids, such as the ids in a request.

// unifySpellings rewrites both kinds. It needs the tables of groupActions, and renews them.
func (db *database) unifySpellings(ctx context.Context, o *Options, positive []string) error {
	if err := db.Exec(ctx, "CREATE TABLE IF NOT EXISTS names(kind VARCHAR, id VARCHAR)"); err != nil {
		return err
	}
	before := len(db.decisions)
	for _, c := range [][3]string{{"user", "u", "visitors"}, {"item", "i", "uses"}, {"surface", "s", "uses"}} {
		if err := db.unifyWholeNumbers(ctx, o, c[0], c[1], c[2]); err != nil {
			return err
		}
	}
	if err := db.unifyPositives(ctx, o, positive); err != nil || len(db.decisions) == before {
		return err
	}
	return db.groupActions(ctx)
}

// unifyWholeNumbers joins 17 and 17.0, which pandas writes once a column has a missing value. It
// acts only if some number occurs in two spellings, and no id has a true fraction: beside the
// version 17.1, the digits after the point may matter. And 17.000 may be seventeen thousand.
func (db *database) unifyWholeNumbers(ctx context.Context, o *Options, kind, column, table string) error {
	ids := fmt.Sprintf("(SELECT id, true AS known FROM names WHERE kind = '%s' UNION ALL SELECT %s::VARCHAR, false FROM %s)", kind, column, table)
	var hasPoints bool
	if err := db.QueryRow(ctx, "SELECT EXISTS (FROM "+ids+" WHERE contains(id, '.0'))", &hasPoints); err != nil || !hasPoints {
		return err
	}
	// A new number gets the ending of the data set's numbers, or else the shortest one.
	return db.respell(ctx, o, kind, column, fmt.Sprintf(`WITH numbers AS (
			SELECT *, split_part(id, '.', 1) AS whole, regexp_extract(id, '\.0+$') AS ending FROM %[1]s
			WHERE regexp_full_match(id, '-?[0-9]+(\.0+)?') AND NOT regexp_full_match(id, '-?[0-9]{1,3}\.000'))
		SELECT id, coalesce(min(id) FILTER (known) OVER (PARTITION BY whole),
			whole || (SELECT min_by(ending, (NOT known, ending)) FROM numbers)) AS spelling FROM numbers
		WHERE (SELECT count(DISTINCT id) > count(DISTINCT whole) FROM numbers)
			AND NOT EXISTS (FROM %[1]s WHERE regexp_full_match(id, '-?[0-9]+\.[0-9]*[1-9][0-9]*'))`, ids))
}

// unifyPositives joins BUY with the positive type buy, and 5.0 with 5. Single letters stay apart,
// since codes often differ only in their case.
func (db *database) unifyPositives(ctx context.Context, o *Options, positive []string) error {
	if len(positive) == 0 {
		return nil
	}
	var quoted []string
	for _, p := range slices.Compact(slices.Sorted(slices.Values(positive))) {
		quoted = append(quoted, duck.QuoteText(p))
	}
	return db.respell(ctx, o, "type", "a", fmt.Sprintf(`SELECT a AS id, min(p) AS spelling
		FROM (SELECT DISTINCT a FROM uses), (SELECT unnest([%s]) AS p)
		WHERE regexp_replace(lower(a), '^(-?[0-9]+)\.0+$', '\1') = regexp_replace(lower(p), '^(-?[0-9]+)\.0+$', '\1')
			AND a NOT IN (%[1]s) AND len(a) + len(p) > 2 AND p IN (SELECT a FROM uses UNION SELECT id FROM names WHERE kind = 'type')
		GROUP BY a`, strings.Join(quoted, ", ")))
}

// respell rewrites a column by a query with the columns id and spelling, and reports that.
func (db *database) respell(ctx context.Context, o *Options, kind, column, query string) error {
	err := db.Exec(ctx, fmt.Sprintf(`CREATE OR REPLACE TABLE spellings AS SELECT DISTINCT * FROM (%s)
		WHERE id <> spelling AND id NOT IN (SELECT id FROM names WHERE kind = '%s')`, query, kind))
	if err != nil {
		return err
	}
	var n int64
	var id, spelling string
	query = "SELECT count(*), coalesce(min(id), ''), coalesce(min_by(spelling, id), '') FROM spellings"
	if err := db.QueryRow(ctx, query, &n, &id, &spelling); err != nil || n == 0 {
		return err
	}
	db.decide(o, "alike", "%ss such as %q are read as %q (rewritten %[1]ss: %[4]d); to keep them apart, give them another name with an expression", kind, id, spelling, n)
	return db.Exec(ctx, fmt.Sprintf("UPDATE actions SET %[1]s = spelling FROM spellings WHERE %[1]s = spellings.id", column))
}
