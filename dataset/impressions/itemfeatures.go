package impressions

import (
	"context"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/internal/table"
)

// ItemFeatures has a value for each item in the columns that the catalogue supplies. A server uses
// it for the features that a request omits, and an import for those that the impressions lack.
type ItemFeatures struct {
	// These are the indices of the columns among the numbers, and among the categories.
	numberColumns, categoryColumns []int
	// These are their inverses, see placeOf.
	numberPlaces, categoryPlaces []int

	numbers    []float32 // items x numberColumns
	categories []int32   // items x categoryColumns
}

func listCatalogueColumns(columns []dataset.ArchiveColumn) (indices []int) {
	for i, c := range columns {
		if c.InCatalogue {
			indices = append(indices, i)
		}
	}
	return indices
}

// newItemFeatures returns a table in which all values are missing.
func newItemFeatures(numberColumns, categoryColumns []int, items int) *ItemFeatures {
	return &ItemFeatures{
		numberColumns: numberColumns, categoryColumns: categoryColumns,
		numberPlaces: invertColumns(numberColumns), categoryPlaces: invertColumns(categoryColumns),
		numbers:    slices.Repeat([]float32{dataset.MissingNumber()}, items*len(numberColumns)),
		categories: make([]int32, items*len(categoryColumns)),
	}
}

func invertColumns(ascending []int) (places []int) {
	for k, column := range ascending {
		for len(places) < column {
			places = append(places, -1)
		}
		places = append(places, k)
	}
	return places
}

// placeOf returns the place of a column in the table's rows, or -1 if the table lacks it.
func placeOf(places []int, column int) int {
	if column < 0 || column >= len(places) {
		return -1
	}
	return places[column]
}

func (t *ItemFeatures) hasColumns() bool { return len(t.numberColumns)+len(t.categoryColumns) > 0 }

// rowOf returns the memory of an item's values.
func (t *ItemFeatures) rowOf(item int32) (numbers []float32, categories []int32) {
	n, c := len(t.numberColumns), len(t.categoryColumns)
	return t.numbers[int(item)*n:][:n], t.categories[int(item)*c:][:c]
}

// Supplies tells whether the table has a feature. The numbers come first among the features, and
// there are so many of them.
func (t *ItemFeatures) Supplies(feature, numbers int) bool {
	return placeOf(t.numberPlaces, feature) >= 0 || placeOf(t.categoryPlaces, feature-numbers) >= 0
}

// FillIn sets some features of an impression to the values of its item. numbers and categories have
// a value for every feature, and features has indices of both together. A feature that the
// catalogue does not supply stays as it is.
func (t *ItemFeatures) FillIn(item int32, features []int, numbers []float32, categories []int32) {
	ownNumbers, ownCategories := t.rowOf(item)
	for _, f := range features {
		if k := placeOf(t.numberPlaces, f); k >= 0 {
			numbers[f] = ownNumbers[k]
		} else if k := placeOf(t.categoryPlaces, f-len(numbers)); k >= 0 {
			categories[f-len(numbers)] = ownCategories[k]
		}
	}
}

// setItem takes an item's values from lists that have a value for every feature. If they are
// shorter, the later features stay as they are.
func (t *ItemFeatures) setItem(item int32, numbers []float32, categories []int32) {
	ownNumbers, ownCategories := t.rowOf(item)
	for k, f := range t.numberColumns {
		if f < len(numbers) {
			ownNumbers[k] = numbers[f]
		}
	}
	for k, f := range t.categoryColumns {
		if f < len(categories) {
			ownCategories[k] = categories[f]
		}
	}
}

// ReadItemFeatures returns the catalogue's values of an encoding's features, with the categories as
// its rows.
func (l *Log) ReadItemFeatures(ctx context.Context, e *dataset.FeatureEncoding) (*ItemFeatures, error) {
	c := l.findColumns(e)
	numbers, categories := l.ranking.ListColumns()
	listSupplied := func(indices []int, of []dataset.ArchiveColumn) (features []int) {
		for f, column := range indices {
			if of[column].InCatalogue {
				features = append(features, f)
			}
		}
		return features
	}
	t := newItemFeatures(listSupplied(c.numbers, numbers), listSupplied(c.categories, categories), l.meta.Items)
	if !t.hasColumns() {
		return t, nil
	}
	raw, err := l.form.readItemFeatures(ctx)
	if err != nil {
		return nil, l.nameData(err)
	}
	rows := c.findRows(&raw)
	var page Page
	for item := range l.meta.Items {
		page.Numbers, page.Categories = c.appendRow(page.Numbers[:0], page.Categories[:0], &raw, item, rows)
		t.setItem(int32(item), page.Numbers, page.Categories)
	}
	return t, nil
}

// writeFile writes a table whose categories are numbers of names.
func (t *ItemFeatures) writeFile(path string, items int, names *Names) error {
	var fields []table.Field
	for k, column := range t.numberColumns {
		fields = append(fields, table.NumberField(numberColumn(column), func(item int) float32 {
			return t.numbers[item*len(t.numberColumns)+k]
		}))
	}
	for k, column := range t.categoryColumns {
		fields = append(fields, table.TextField(categoryColumn(column), func(item int) string {
			return names.nameOf(t.categories[item*len(t.categoryColumns)+k])
		}))
	}
	return table.WriteFile(path, items, fields...)
}
