package importer

import (
	"context"
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader/dataset"
)

// ownVectors reads the user's vectors of the catalogue's items.
func (db *database) ownVectors(ctx context.Context, o *Options, items int) (v dataset.Vectors, origin string, err error) {
	if err := db.loadVectors(ctx, o); err != nil {
		return v, "", err
	}
	if v, err = db.fillVectors(ctx, items); err != nil {
		return v, "", fmt.Errorf("vectors: %w", err)
	}
	return v, "from a file", nil
}

// loadVectors creates the table vectors(id, v) from the user's file, once.
func (db *database) loadVectors(ctx context.Context, o *Options) error {
	if db.hasVectors {
		return nil
	}
	db.hasVectors = true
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
	numbers := "TRY_CAST(" + quoteName(vector.name) + " AS FLOAT[])"
	query := fmt.Sprintf("SELECT count(*), coalesce(min(%s), '') FROM vector_rows WHERE %s IS NULL AND %s IS NOT NULL", textSQL(quoteName(id.name), id.kind), numbers, quoteName(vector.name))
	if err := db.queryRow(ctx, query, &bad, &example); err != nil {
		return fmt.Errorf("vectors: %w", db.nameDamagedFile(ctx, err, reads...))
	}
	if bad > 0 {
		return fmt.Errorf("vectors: %d rows have a %s that is no list of numbers, such as that of %q: want a list such as [0.5, -1]", bad, vector.name, example)
	}
	query = fmt.Sprintf("CREATE TABLE vectors AS SELECT %s AS id, %s AS v FROM vector_rows", textSQL(quoteName(id.name), id.kind), numbers)
	if err := db.exec(ctx, query); err != nil {
		return fmt.Errorf("vectors: %w", db.nameDamagedFile(ctx, err, reads...))
	}
	if err := db.joinAlike(ctx, o, "item", "vectors", "vectors", "id"); err != nil {
		return fmt.Errorf("vectors: %w", err)
	}
	return nil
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
	for _, c := range []struct{ ids, problem string }{
		{"items WHERE id NOT IN (SELECT id FROM vectors WHERE v IS NOT NULL AND id IS NOT NULL)", "no vector"},
		{"(SELECT id FROM vectors JOIN items USING (id) GROUP BY id HAVING count(*) > 1)", "several vectors"},
		{"vectors JOIN items USING (id) WHERE list_min(v) = 0 AND list_max(v) = 0", "a vector of zeros, which no model can use"},
	} {
		var count int64
		var example string
		if err := db.queryRow(ctx, "SELECT count(*), coalesce(min(id), '') FROM "+c.ids, &count, &example); err != nil {
			return err
		}
		if count > 0 {
			return fmt.Errorf("%d items have %s, such as %q", count, c.problem, example)
		}
	}
	return nil
}

func (db *database) fillVectors(ctx context.Context, items int) (v dataset.Vectors, err error) {
	if err := db.checkVectors(ctx); err != nil {
		return v, err
	}
	// One number a row: a list would arrive as a slice of boxed numbers.
	var row, dim int
	var x float32
	v.Rows = items
	err = db.queryRows(ctx, "SELECT idx, len(v), coalesce(v[k], 'nan'::FLOAT) FROM (SELECT idx, v, unnest(range(1, len(v) + 1)) AS k FROM vectors JOIN items USING (id)) ORDER BY idx, k",
		[]any{&row, &dim, &x}, func() error {
			switch {
			case v.Cols == 0:
				v.Cols = dim
			case v.Cols != dim:
				return fmt.Errorf("item %d has %d numbers, item 0 has %d", row, dim, v.Cols)
			}
			if math.IsNaN(float64(x)) || math.IsInf(float64(x), 0) {
				return fmt.Errorf("item %d holds %g: want finite numbers", row, x)
			}
			v.Data = append(v.Data, x)
			return nil
		})
	if err == nil && len(v.Data) != v.Rows*v.Cols {
		err = fmt.Errorf("%d numbers for %d items: some have none", len(v.Data), items)
	}
	return v, err
}
