package importer

import (
	"context"
	"database/sql/driver"
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
)

// readPool reads a table with the columns of the table actions into memory. ids is a query for the
// items, which has at least those of the table, in the column id. The table described must exist.
func (db *database) readPool(ctx context.Context, m *dataset.Meta, table, ids string) (*pool, error) {
	p := newPool(nil)
	query := "SELECT id, coalesce(text, ''), coalesce(interest, '') FROM (" + ids + ") LEFT JOIN described USING (id) ORDER BY id"
	err := db.QueryValues(ctx, query, func(row []driver.Value) error {
		p.addItem(dataset.Item{ID: row[0].(string), Text: row[1].(string), Interest: row[2].(string)}, false)
		return nil
	})
	if err != nil {
		return nil, err
	}
	duration := "0::FLOAT"
	if m.Durations {
		duration = "d"
	}
	names := map[string]string{} // so that the actions share their texts
	share := func(value driver.Value) string {
		name, ok := names[value.(string)]
		if !ok {
			name = value.(string)
			names[name] = name
		}
		return name
	}
	return p, db.QueryValues(ctx, "SELECT u, t, i, a, s::VARCHAR, "+duration+" FROM "+table, func(row []driver.Value) error {
		p.actions = append(p.actions, action{
			share(row[0]), row[1].(int64), p.number[row[2].(string)], share(row[3]), share(row[4]), row[5].(float32),
		})
		return nil
	})
}

// readOwnVectors gives items of a pool their vectors from the table vectors. ids is a query for the
// items that want one. The error names an item whose vector no model can use; the others have
// theirs also then.
func (db *database) readOwnVectors(ctx context.Context, p *pool, ids string) (unusable, err error) {
	query := "SELECT id, v FROM vectors SEMI JOIN (" + ids + ") USING (id) WHERE v IS NOT NULL ORDER BY id, v"
	err = db.QueryValues(ctx, query, func(row []driver.Value) error {
		x, usable, zero := &p.items[p.number[row[0].(string)]], true, true
		var vector []float32
		for _, value := range row[1].([]any) {
			number, ok := value.(float32)
			usable = usable && ok && !math.IsNaN(float64(number)) && !math.IsInf(float64(number), 0)
			vector, zero = append(vector, number), zero && number == 0
		}
		null := slices.Index(row[1].([]any), nil)
		switch {
		case null >= 0 && !db.vectorsAreText:
			unusable = fmt.Errorf("vectors: item %q %s", x.ID, describeNull(null))
		case !usable || zero:
			unusable = fmt.Errorf("vectors: item %q: want finite numbers, not all 0", x.ID)
		case x.Vector != nil && !slices.Equal(x.Vector, vector):
			unusable = fmt.Errorf("vectors: item %q has several vectors: want one", x.ID)
		default:
			x.Vector = vector
		}
		return nil
	})
	return unusable, err
}

// writeGrowth keeps what later days need: the options, the projection of texts, and the actions on
// items outside the catalogue.
func (db *database) writeGrowth(ctx context.Context, o *Options, w *dataset.Writer, m *dataset.Meta, s *space) error {
	const ids = "SELECT DISTINCT i AS id FROM late"
	late, err := db.readPool(ctx, m, "late", ids)
	if err == nil && o.Vectors != "" {
		// Only the catalogue must have vectors. A late item without a usable one gets a mean.
		_, err = db.readOwnVectors(ctx, late, ids)
	}
	if err != nil {
		return fmt.Errorf("read late actions: %w", err)
	}
	for i := range late.items {
		if x := &late.items[i]; len(x.Vector) != s.vectors.Cols {
			x.Vector = nil
		}
	}
	if err := w.Late(late.toLog(m, nil, nil)); err != nil {
		return err
	}
	if err := s.writeTo(w); err != nil {
		return err
	}
	return db.options.writeTo(w)
}
