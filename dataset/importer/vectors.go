package importer

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/internal/progress"
)

// ownVectors reads the user's vectors of the catalogue's items.
func (db *database) ownVectors(ctx context.Context, o *Options, items []item) (v dataset.Vectors, origin string, err error) {
	if err := db.loadVectors(ctx, o); err != nil {
		return v, "", err
	}
	if v, err = db.fillVectors(ctx, o, items); err != nil {
		return v, "", fmt.Errorf("vectors: %w", err)
	}
	if o.Memory != "" { // setting the limit makes DuckDB return the freed memory to the system
		err = db.Exec(ctx, "SET memory_limit = "+duck.QuoteText(o.Memory))
	}
	return v, "from a file", err
}

// comparedVectors is how many settled items show whether added vectors are of the same space.
const comparedVectors = 64

// loadVectors creates the table vectors(id, v) from the user's file, once.
func (db *database) loadVectors(ctx context.Context, o *Options) error {
	if db.hasVectors {
		return nil
	}
	db.hasVectors = true
	progress.Report(ctx, "reading the vectors", 0, 0)
	reads, err := db.loadItemFile(ctx, "vector_rows", o.Vectors, o)
	if err != nil {
		return fmt.Errorf("vectors: %w", err)
	}
	have, err := db.describeColumns(ctx, "vector_rows")
	if err != nil {
		return fmt.Errorf("vectors: %w", err)
	}
	id, okID := firstOf(have, o.ItemID, "id", "item")
	vector, okVector := firstOf(have, "vector", "embedding", "vectors", "embeddings")
	if !okID || !okVector {
		return fmt.Errorf("vectors: the columns are %s: want id, item or %s, and vector or embedding", columnNames(have), o.ItemID)
	}
	var bad int64
	var example string
	db.vectorsAreText = strings.HasPrefix(vector.kind, "VARCHAR")
	numbers := vectorSQL(vector)
	query := fmt.Sprintf("SELECT count(*), coalesce(min(%s), '') FROM vector_rows WHERE %s IS NULL AND %s IS NOT NULL", textSQL(duck.QuoteName(id.name), id.kind), numbers, duck.QuoteName(vector.name))
	if err := db.QueryRow(ctx, query, &bad, &example); err != nil {
		return fmt.Errorf("vectors: %w", db.nameDamagedFile(ctx, err, reads...))
	}
	if bad > 0 {
		return fmt.Errorf("vectors: %d rows have a %s that is no list of numbers, such as that of %q: want a list such as [0.5, -1]", bad, vector.name, example)
	}
	query = fmt.Sprintf("CREATE TABLE vectors AS SELECT %s AS id, %s AS v FROM vector_rows", textSQL(duck.QuoteName(id.name), id.kind), numbers)
	if db.adding { // settled items keep their vectors, so only those that are compared need memory
		query = fmt.Sprintf(`CREATE TABLE unneeded AS SELECT id FROM items WHERE settled AND id IN (SELECT %[1]s FROM vector_rows)
				ORDER BY md5(id) OFFSET %[3]d;
			CREATE TABLE vectors AS SELECT id, CASE WHEN id NOT IN (FROM unneeded) THEN v END AS v
				FROM (SELECT %[1]s AS id, %[2]s AS v FROM vector_rows)`, textSQL(duck.QuoteName(id.name), id.kind), numbers, comparedVectors)
	}
	if err := db.Exec(ctx, query); err != nil {
		return fmt.Errorf("vectors: %w", db.nameDamagedFile(ctx, err, reads...))
	}
	if err := db.joinAlike(ctx, o, "item", "vectors", "vectors", "id"); err != nil {
		return fmt.Errorf("vectors: %w", err)
	}
	return nil
}

// vectorSQL converts a column to lists of numbers. Besides JSON, it reads what NumPy, PyTorch and
// PostgreSQL print. A text with commas is only split at them, since they may be decimal commas.
func vectorSQL(c column) string {
	plain := "TRY_CAST(" + duck.QuoteName(c.name) + " AS FLOAT[])"
	if c.kind != "VARCHAR" {
		return plain
	}
	inner := fmt.Sprintf(`regexp_replace(regexp_replace(%s, 'np\.float[0-9]+\(([^)]*)\)', '\1', 'g'),
		'^\s*(array|tensor)?[\s(\[{]*|[\s\]}]*(,\s*\w+=[^,]+)*[\s)]*$', '', 'g')`, duck.QuoteName(c.name))
	printed := fmt.Sprintf(`TRY_CAST(CASE WHEN contains(%[1]s, ',') THEN regexp_split_to_array(%[1]s, '\s*,\s*')
		ELSE regexp_split_to_array(%[1]s, '\s*[;|]\s*|\s+') END AS FLOAT[])`, inner)
	// A text that was cut off at a fixed width lacks its closing bracket.
	printed = fmt.Sprintf(`CASE WHEN len(regexp_extract_all(%[1]s, '[(\[{]')) = len(regexp_extract_all(%[1]s, '[)\]}]')) THEN %[2]s END`,
		duck.QuoteName(c.name), printed)
	// The lambdas convert each text only once.
	return fmt.Sprintf(`coalesce(list_filter([%[1]s], lambda v: list_count(v) = len(v))[1],
		list_filter([%[2]s], lambda v: list_count(v) = len(v) AND len(v) > 1)[1], %[1]s)`, plain, printed)
}

const itemsWithoutVector = "items WHERE id NOT IN (SELECT id FROM vectors WHERE v IS NOT NULL AND id IS NOT NULL)"

// dropItemsWithoutVector leaves such items out of the catalogue. If most items lack a vector, the
// file is more likely the wrong one, which checkVectors reports.
func (db *database) dropItemsWithoutVector(ctx context.Context, o *Options) error {
	if err := db.loadVectors(ctx, o); err != nil {
		return err
	}
	var all, n int64
	var example string
	query := "SELECT (SELECT count(*) FROM items), count(*), coalesce(min(id), '') FROM " + itemsWithoutVector
	if err := db.QueryRow(ctx, query, &all, &n, &example); err != nil || n == 0 || 2*n > all {
		return err
	}
	db.decide(o, "vectors", "%d of %d items have no vector, such as %q, and are left out of the catalogue", n, all, example)
	return db.Exec(ctx, "DELETE FROM "+itemsWithoutVector, "CREATE OR REPLACE TABLE items AS "+numberSQL("id", "items"))
}

func firstOf(have []column, names ...string) (column, bool) {
	for _, name := range names {
		if c, ok := findColumn(have, name); ok {
			return c, true
		}
	}
	return column{}, false
}

// checkVectors checks that each item of the catalogue has exactly one vector, and that no vector is
// 0. The untrained model maps 0 to 0, which cannot be scaled to length 1.
func (db *database) checkVectors(ctx context.Context) error {
	for _, c := range []struct{ ids, problem, advice string }{
		{itemsWithoutVector, "no vector", "add their vectors; the option skip-bad leaves out up to half of the items"},
		{"(SELECT id FROM vectors JOIN items USING (id) GROUP BY id HAVING count(*) > 1)", "several vectors", "want one row for each item"},
		{"vectors JOIN items USING (id) WHERE list_min(v) = 0 AND list_max(v) = 0", "a vector of zeros, which no model can use", "remove these rows, and use the option skip-bad"},
	} {
		var count int64
		var example string
		if err := db.QueryRow(ctx, "SELECT count(*), coalesce(min(id), '') FROM "+c.ids, &count, &example); err != nil {
			return err
		}
		if count > 0 {
			return fmt.Errorf("%d items have %s, such as %q: %s", count, c.problem, example, c.advice)
		}
	}
	return nil
}

// batchNumbers is how many numbers of vectors one query reads. The driver holds a whole result.
const batchNumbers = 1 << 20

// fillVectors moves the vectors of the catalogue from the table vectors to the spool.
func (db *database) fillVectors(ctx context.Context, o *Options, items []item) (v dataset.Vectors, err error) {
	if err := db.checkVectors(ctx); err != nil {
		return v, err
	}
	var columns, rows int
	query := "SELECT max(len(v)) FILTER (id = (SELECT id FROM items WHERE idx = 0)), max(rowid) + 1 FROM vectors"
	if err := db.QueryRow(ctx, query, &columns, &rows); err != nil {
		return v, err
	}
	if err := db.spool.open(db.dir, len(items), columns); err != nil {
		return v, err
	}
	// The rows have no fixed order, so the error is that of the first item.
	row, firstBad, problem := make([]float32, columns), len(items), error(nil)
	take := func(values []driver.Value) error {
		i, found := slices.BinarySearchFunc(items, values[0].(string), func(x item, id string) int { return strings.Compare(x.id, id) })
		if !found || i > firstBad {
			return nil
		}
		if err := unboxVector(row, values[1].([]any), db.vectorsAreText); err != nil {
			firstBad, problem = i, fmt.Errorf("id %q: item %d %w", items[i].id, i, err)
			return nil
		}
		return db.spool.writeRow(i, row)
	}
	for from, batch := 0, batchNumbers/max(columns, 16)+1; from < rows && firstBad > 0; from += batch {
		query := fmt.Sprintf("SELECT id, v FROM vectors WHERE rowid >= %d AND rowid < %d AND id IS NOT NULL", from, from+batch)
		if err := db.QueryValues(ctx, query, take); err != nil {
			return v, err
		}
		progress.Report(ctx, "writing: vectors", min(from+batch, rows), rows)
	}
	if problem != nil {
		return v, problem
	}
	// A ranker also needs the items that were only shown. If they had no vectors, their zeros would
	// tell it that nobody has clicked them.
	if o.Requests != "" {
		return db.spool.mapRows()
	}
	if err := db.Exec(ctx, "CREATE OR REPLACE TABLE vectors AS FROM vectors WHERE id IN (SELECT i FROM late)"); err != nil {
		return v, err
	}
	return db.spool.mapRows()
}

// unboxVector fills a row with a list of the driver. The error continues the name of the item.
func unboxVector(row []float32, list []any, isText bool) error {
	if len(list) == 0 {
		return errors.New("has an empty list: want numbers for all items, but some have none")
	} else if len(list) != len(row) {
		return fmt.Errorf("has %d numbers, item 0 has %d: want vectors of one length", len(list), len(row))
	}
	for c, value := range list {
		x, ok := value.(float32)
		if !ok && !isText {
			return errors.New(describeNull(c))
		}
		if !ok {
			return errors.New("has a value that is missing or no number: want finite numbers with decimal points, as in [0.5, -1]; " +
				"NumPy shortens a long array with ..., so write vector.tolist(), or Parquet")
		}
		if row[c] = x; math.IsNaN(float64(x)) || math.IsInf(float64(x), 0) {
			return fmt.Errorf("holds %g: want finite numbers", x)
		}
	}
	return nil
}
