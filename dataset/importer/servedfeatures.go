package importer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/dataset/served/join"
)

// listFeatureSQL decides which features the pages supply, and returns their columns, each after a
// comma.
func (r *servedReader) listFeatureSQL(ctx context.Context) (columns string, _ error) {
	t, logged := &r.table, r.tables.ListFeatures()
	t.usePosition(cmp.Or(t.position, dataset.PositionName))
	unused := map[string]bool{}
	for _, name := range logged {
		unused[name] = true
	}
	for i := range t.features {
		f := &t.features[i]
		name := strings.ToLower(f.name)
		number, text := r.tables.FeatureSQL(name)
		switch {
		case f.name == t.position:
			number = fmt.Sprintf(`r."position" + %d`, r.findFirstPosition()-1)
		case unused[name]:
		case !f.isFixed && !f.isListed:
			return "", fmt.Errorf("%s %q: no request has sent this feature, and the option items has no such column; the log has %.1000q", f.option(), f.name, logged)
		case !f.isShown:
			continue
		}
		delete(unused, name)
		value, err := r.readFeatureSQL(ctx, f, number, text)
		if err != nil {
			return "", err
		}
		if f.isListed && f.name != t.position {
			// The text of a missing number is no reason to ask the catalogue.
			value = fmt.Sprintf("CASE WHEN %s IS NULL THEN %s ELSE %s END", text, orUnsentSQL(f, value, f.isShown || !f.isFixed), value)
			r.source.OrFromCatalogue = append(r.source.OrFromCatalogue, i)
		}
		f.isShown = true
		columns += ", " + value + " AS " + f.as
	}
	if len(unused) > 0 {
		r.db.decide(r.o, "unused", "features of the served log: %.2000s; the options numbers and categories name the ones that rankers read",
			strings.Join(slices.Sorted(maps.Keys(unused)), ", "))
	}
	return columns, nil
}

// findFirstPosition returns 0 if the data set's own impressions count places from 0, and else 1.
func (r *servedReader) findFirstPosition() int32 {
	if was := r.g.old.Meta().Ranking; was != nil && was.Positions != nil && was.Positions.Places[0] == 0 {
		return 0
	}
	return 1
}

// readFeatureSQL returns a feature's value, given its two columns. See served.Feature.
func (r *servedReader) readFeatureSQL(ctx context.Context, f *feature, number, text string) (string, error) {
	if !f.isNumber {
		return fmt.Sprintf("coalesce(%s, CAST(TRY_CAST(CASE WHEN %[2]s = floor(%[2]s) THEN %[2]s END AS HUGEINT) AS VARCHAR), CAST(%[2]s AS VARCHAR))", text, number), nil
	}
	value := fmt.Sprintf("coalesce(CAST(%s AS FLOAT), CASE WHEN isfinite(TRY_CAST(%[2]s AS FLOAT)) THEN TRY_CAST(%[2]s AS FLOAT) END)", number, text)
	if !strings.HasPrefix(text, "r.") {
		return value, nil
	}
	var n int64
	var example string
	query := fmt.Sprintf("SELECT count(*), coalesce(min(%s), '') FROM page_rows r WHERE %s IS NULL AND NOT %s", text, value, missingFeatureSQL(text))
	if err := r.db.QueryRow(ctx, query, &n, &example); err != nil || n == 0 {
		return value, err
	}
	if !r.o.SkipBad {
		return "", fmt.Errorf("numbers: %d rows of the served log have a text in %s, such as %.100q: want numbers; "+
			"a feature with names belongs in the option categories, and the option skip-bad reads such values as missing", n, f.name, example)
	}
	r.db.decide(r.o, "features", "%d rows have a text in %s, such as %.100q; it counts as missing", n, f.name, example)
	return value, nil
}

// orUnsentSQL marks the rows in which a feature of the catalogue was neither sent nor logged,
// because the server's data set did not have it yet. A value that the server read as missing stays
// so. Files before 0.15 do not tell the two apart.
func orUnsentSQL(f *feature, value string, isNullInOldFiles bool) string {
	unsent := "'infinity'::FLOAT"
	if !f.isNumber {
		unsent = duck.QuoteText(unsentCategory)
	}
	return fmt.Sprintf("coalesce(%s, CASE WHEN NOT coalesce(%s, %t) THEN %s END)", value, join.IsNullSQL(strings.ToLower(f.name)), isNullInOldFiles, unsent)
}
