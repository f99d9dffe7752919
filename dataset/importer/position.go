package importer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
)

// findPosition sets t.position, unless the data set has one and no option names another. The column
// is stored like any feature, so it becomes one of the numbers if no option has listed it.
func (db *database) findPosition(ctx context.Context, o *Options, t *shownTable, have []column) error {
	if o.Position == "" && (t.position != "" || o.isLabel(dataset.PositionName)) {
		return nil
	}
	c, found := findColumn(have, cmp.Or(o.Position, dataset.PositionName))
	if !found && o.Position != "" {
		return fmt.Errorf("position: %s: column %q is missing; there are %s", t.sources[0], o.Position, columnNames(have))
	} else if !found {
		return nil
	}
	var present int64
	var other string
	query := fmt.Sprintf(`SELECT count(v), coalesce(min(v) FILTER (NOT regexp_full_match(v, '-?[0-9]{1,9}([.,]0{1,2})?')), '')
		FROM (SELECT %s AS v FROM (SELECT DISTINCT CAST(%s AS VARCHAR) AS v FROM shown_rows))`, presentSQL("v"), duck.QuoteName(c.name))
	if err := db.QueryRow(ctx, query, &present, &other); err != nil {
		return db.nameDamagedFile(ctx, err, t.reads...)
	}
	switch {
	case o.Position != "" && other != "":
		return fmt.Errorf("position: %s has the value %.60q%s: want whole numbers, or no value", c.name, other, db.findValue(ctx, t.reads, c.name, other))
	case o.Position == "" && (other != "" || present == 0):
		return nil
	}
	t.usePosition(c.name)
	return nil
}

// usePosition makes a feature the position, or a new number if none has that name.
func (t *shownTable) usePosition(name string) {
	i := slices.IndexFunc(t.features, func(f feature) bool { return strings.EqualFold(f.name, name) })
	if i < 0 {
		i = len(slices.DeleteFunc(slices.Clone(t.features), func(f feature) bool { return !f.isNumber }))
		t.features = slices.Insert(t.features, i, feature{name: name, as: fmt.Sprint("n", i), isNumber: true, index: i, isOptional: true})
	}
	t.position = t.features[i].name
}
