package importer

import (
	"cmp"
	"context"
	"database/sql/driver"
	"fmt"
	"math"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// feature is a column that the options numbers or categories name.
type feature struct {
	name     string
	as       string // in the tables impressions and item_features: n0, n1, ..., c0, c1, ...
	isNumber bool
	index    int // among the numbers, or among the categories

	isShown  bool // the impressions have the column
	isListed bool // the table of items has it, or has had it on an earlier day
	isInFile bool // today's table of items has it
	isFixed  bool // an earlier day has decided isListed
	// afterMS is set for a column that an earlier day has added, see dataset.ArchiveColumn.
	afterMS int64
	// isOptional says that no option has asked for the column. It may be absent, and a value that
	// is no number is missing.
	isOptional bool
	// hasPoints says that the table at hand writes the numbers with a decimal point, whatever the
	// option csv says of the log.
	hasPoints bool
}

// listFeatures returns the numbers, and then the categories.
func listFeatures(numbers, categories []string) (all []feature) {
	for i, name := range numbers {
		all = append(all, feature{name: name, as: fmt.Sprint("n", i), isNumber: true, index: i})
	}
	for i, name := range categories {
		all = append(all, feature{name: name, as: fmt.Sprint("c", i), index: i})
	}
	return all
}

// checkFeatures checks the names in the options numbers and categories.
func (o *Options) checkFeatures() error {
	if max(len(o.Numbers), len(o.Categories)) > dataset.MaxFeatures {
		return fmt.Errorf("numbers, categories: %d and %d given: want at most %d of each", len(o.Numbers), len(o.Categories), dataset.MaxFeatures)
	}
	if o.isLabel(o.Position) {
		return fmt.Errorf("position %q: the column is a label, which the ranker must predict: want another column", o.Position)
	}
	isNamed := map[string]bool{"": true}
	for _, f := range listFeatures(o.Numbers, o.Categories) {
		if o.isLabel(f.name) {
			return fmt.Errorf("%s %q: the column is a label, which the ranker must predict: want other columns", f.option(), f.name)
		}
		if isNamed[strings.ToLower(f.name)] {
			return fmt.Errorf("%s %q: want the name of a column, and each name only once in numbers and categories", f.option(), f.name)
		}
		isNamed[strings.ToLower(f.name)] = true
	}
	return nil
}

func (f *feature) option() string {
	if f.isNumber {
		return "numbers"
	}
	return "categories"
}

func (f *feature) adviseMissing(o *Options) string {
	if f.isFixed {
		return ": want it on every day, if only with empty values"
	}
	if o.Items == "" {
		return ": want it there, or in the file of the option items"
	}
	return ": want it there, or in " + o.Items
}

// listColumns returns the columns of the relation staged for a feature. A number has a second one,
// with its text if that is no finite number.
func (f *feature) listColumns() []*optionColumn {
	value := &optionColumn{as: f.as, option: f.option(), text: f.name}
	if !f.isNumber {
		return []*optionColumn{value}
	}
	value.convert = f.readNumberSQL
	if f.isOptional {
		value.convert = func(db *database, expression, kind string) string {
			return fmt.Sprintf("CASE WHEN isfinite(%[1]s) THEN %[1]s END", f.readNumberSQL(db, expression, kind))
		}
		return []*optionColumn{value}
	}
	return []*optionColumn{value, {as: f.as + "_bad", option: f.option(), text: f.name, convert: f.badNumberSQL}}
}

const wantNumber = "want finite numbers below 3e38, or no value; the option csv with decimal_separator=',' reads 1.234,50; " +
	"a column of names belongs in the option categories; the option skip-bad leaves such rows out"

func (f *feature) listFaults() []fault {
	if !f.isNumber || f.isOptional {
		return nil
	}
	bad := f.as + "_bad"
	return []fault{{"numbers", fmt.Sprintf("a value in %s that is no finite number", f.name), bad, bad + " IS NOT NULL", f.name, wantNumber}}
}

// readNumberSQL converts a value to a FLOAT, or to null. true and false are 1 and 0.
func (f *feature) readNumberSQL(db *database, expression, kind string) string {
	if kind != "VARCHAR" {
		return "TRY_CAST(" + expression + " AS FLOAT)"
	}
	text := expression
	if !f.hasPoints {
		text = db.decimalSQL(expression)
	}
	return fmt.Sprintf("coalesce(TRY_CAST(%s AS FLOAT), CASE lower(trim(%s)) WHEN 'true' THEN 1 WHEN 'false' THEN 0 END)", text, expression)
}

// badNumberSQL returns the text of a value that is neither missing nor a finite number, and null
// for all others.
func (f *feature) badNumberSQL(db *database, expression, kind string) string {
	text := "trim(CAST(" + expression + " AS VARCHAR))"
	return fmt.Sprintf("CASE WHEN %s IS NULL OR NOT isinf(%s) THEN NULL WHEN NOT %s THEN %s END",
		expression, f.readNumberSQL(db, expression, kind), missingFeatureSQL(text), text)
}

// missingFeatureSQL is missingSQL for one of many columns. DuckDB turns each IN with a long list
// into a join, whose memory grows with all columns of the table.
func missingFeatureSQL(text string) string {
	return fmt.Sprintf("coalesce(list_contains([%s], lower(%s)), true)", strings.Trim(missingMarkers, "()"), text)
}

// readItemFeatures creates the table listed_features(id, n0, ..., c0, ...) with the features that
// the table of items has.
func (db *database) readItemFeatures(ctx context.Context, o *Options, features []feature) error {
	if o.Items == "" || len(features) == 0 {
		return nil
	}
	have, err := db.describeColumns(ctx, "item_rows")
	if err != nil {
		return err
	}
	columns := []*optionColumn{{as: "id", option: "item-id", text: o.ItemID, isID: true}}
	for i := range features {
		f := &features[i]
		if f.isFixed && !f.isListed {
			continue
		}
		if f.isFixed && !f.isShown && !hasColumns(have, f.name) {
			return fmt.Errorf("%s: %s: column %q is missing; there are %s", f.option(), o.Items, f.name, columnNames(have))
		}
		if f.isInFile = hasColumns(have, f.name); f.isInFile {
			f.isListed, f.isOptional = true, false
			if err := db.findDecimalMark(ctx, f, "item_rows", have, db.itemReads); err != nil {
				return err
			}
			columns = append(columns, f.listColumns()...)
		}
	}
	if len(columns) == 1 {
		return nil
	}
	if _, err := db.stageColumns(ctx, "item_rows", &optionColumn{otherwise: "true"}, columns); err != nil {
		return fmt.Errorf("items: %w", err)
	}
	if err := db.Exec(ctx, "CREATE TABLE listed_features AS FROM staged", "DROP "+db.staged+" staged"); err != nil {
		return err
	}
	db.hasItemFeatures = true
	return db.joinAlike(ctx, o, "item", "table of items", "listed_features", "id")
}

// groupItemFeatures replaces that table by item_features, with one row for each item. Training
// needs the features that the impressions lack, so their faults are errors. The others are only a
// server's default, which is missing after a fault.
func (db *database) groupItemFeatures(ctx context.Context, o *Options, features []feature) error {
	if !db.hasItemFeatures {
		return nil
	}
	values := []string{duck.WholeNumberSQL("id") + " AS key", "min(id) AS id"}
	for _, f := range features {
		if !f.isInFile {
			continue
		}
		value := fmt.Sprintf("CASE WHEN NOT %s THEN %s END", missingFeatureSQL(f.as), f.as)
		if f.isNumber {
			value = fmt.Sprintf("CASE WHEN isfinite(%[1]s) THEN %[1]s END", f.as)
		}
		if !f.isShown {
			if err := db.checkItemFeature(ctx, o, &f, value); err != nil {
				return err
			}
		}
		values = append(values, fmt.Sprintf("CASE WHEN min(%[1]s) = max(%[1]s) THEN min(%[1]s) END AS %[2]s", value, f.as))
	}
	return db.Exec(ctx, "CREATE TABLE item_features AS SELECT "+strings.Join(values, ", ")+" FROM listed_features WHERE id IS NOT NULL GROUP BY key",
		"DROP TABLE listed_features")
}

func (db *database) checkItemFeature(ctx context.Context, o *Options, f *feature, value string) error {
	var n int64
	var example string
	if f.isNumber {
		if err := db.QueryRow(ctx, fmt.Sprintf("SELECT count(%[1]s_bad), coalesce(min(%[1]s_bad), '') FROM listed_features", f.as), &n, &example); err != nil {
			return err
		}
		if n > 0 && !o.SkipBad {
			return fmt.Errorf("numbers: %d items have a value in %s that is no finite number, such as %q%s: %s",
				n, f.name, example, db.findValue(ctx, db.itemReads, f.name, example), wantNumber)
		} else if n > 0 {
			db.decide(o, "features", "%d items have a value in %s that is no finite number, such as %q; it counts as missing", n, f.name, example)
		}
	}
	query := fmt.Sprintf("SELECT count(*), coalesce(min(id), '') FROM (SELECT id FROM listed_features GROUP BY id HAVING min(%[1]s) <> max(%[1]s))", value)
	if err := db.QueryRow(ctx, query, &n, &example); err != nil || n == 0 {
		return err
	}
	return fmt.Errorf("%s: %s: %d items have several values in %s, such as the item %q: want one value for each item, "+
		"or the column in the impressions if it changes over time", f.option(), o.Items, n, f.name, example)
}

// unsentCategory is impressions.UnsentCategory in a query. Unicode reserves this code for such use.
const unsentCategory = "\uFFFF"

// featureReader converts the features in the rows of a query.
type featureReader struct {
	features []feature // that the query has, in its order
	names    *impressions.Names
	numbers  map[string]int32 // of the texts of categories so far, among names
	// blankNumbers and blankRows have a missing value for every feature.
	blankNumbers []float32
	blankRows    []int32
}

// newFeatureReader returns a reader for the features that satisfy has.
func newFeatureReader(names *impressions.Names, all []feature, has func(*feature) bool) *featureReader {
	r := &featureReader{names: names, numbers: map[string]int32{}}
	for _, f := range all {
		if has(&f) {
			r.features = append(r.features, f)
		}
		if f.isNumber {
			r.blankNumbers = append(r.blankNumbers, dataset.MissingNumber())
		} else {
			r.blankRows = append(r.blankRows, 0)
		}
	}
	return r
}

// columnsSQL returns the columns for the query, each after a comma.
func (r *featureReader) columnsSQL() (list string) {
	for _, f := range r.features {
		list += ", " + f.as
	}
	return list
}

// appendRow appends a value for every feature.
func (r *featureReader) appendRow(numbers []float32, rows []int32, values []driver.Value) ([]float32, []int32) {
	firstNumber, firstRow := len(numbers), len(rows)
	numbers = append(numbers, r.blankNumbers...)
	rows = append(rows, r.blankRows...)
	for k, value := range values {
		index := r.features[k].index
		switch x := value.(type) {
		case float32:
			if !math.IsNaN(float64(x)) {
				numbers[firstNumber+index] = x + 0 // which turns -0 into 0
			}
		case string:
			if x == unsentCategory {
				rows[firstRow+index] = impressions.UnsentCategory
				continue
			}
			number, isSeen := r.numbers[x]
			if !isSeen {
				number = r.names.Add(spelling.Category(x))
				r.numbers[x] = number
			}
			rows[firstRow+index] = number
		}
	}
	return numbers, rows
}

// describeFeatures tells how the ranker reads the features.
func (db *database) describeFeatures(o *Options, r *dataset.Ranking) {
	if name := r.Archive.Position; name != "" {
		db.decide(o, "position", "the column %s is the place on the page; the ranker learns its effect, and sorts without it", name)
	}
	e := r.Features
	if e == nil {
		return
	}
	var listed []string
	for _, f := range e.ListFeatures() {
		if !f.InImpressions {
			listed = append(listed, f.Name)
		}
	}
	rows := e.RowOffsets()
	db.decide(o, "features", "%d numbers; %d categories with %d rows together; from the table of items: %.1000s",
		len(e.Numbers), len(e.Categories), rows[len(rows)-1], cmp.Or(strings.Join(listed, ", "), "none"))
}
