package impressions

import (
	"context"
	"math"
)

// CatalogueValues has the features that the catalogue supplies as they were imported, whatever a
// ranker makes of them.
type CatalogueValues struct {
	Names []string // the numbers first
	table *ItemFeatures
	texts [][]string // the values of each category
}

// ReadCatalogueValues returns the values of some items, which it numbers in that order.
func (l *Log) ReadCatalogueValues(ctx context.Context, ids []string) (*CatalogueValues, error) {
	numbers, categories := l.ranking.ListColumns()
	v := &CatalogueValues{table: newItemFeatures(listCatalogueColumns(numbers), listCatalogueColumns(categories), len(ids))}
	if !v.table.hasColumns() {
		return v, nil
	}
	raw, err := l.form.readItemFeatures(ctx)
	if err != nil {
		return nil, l.nameData(err)
	}
	for _, c := range v.table.numberColumns {
		v.Names = append(v.Names, numbers[c].Name)
	}
	for _, c := range v.table.categoryColumns {
		v.Names, v.texts = append(v.Names, categories[c].Name), append(v.texts, raw.values[c])
	}
	for own, id := range ids {
		if item, found := l.items()[id]; found {
			v.table.setItem(int32(own), raw.numbers[int(item)*len(numbers):][:len(numbers)], raw.categories[int(item)*len(categories):][:len(categories)])
		}
	}
	return v, nil
}

// Value returns an item's value of the feature with an index of Names. The number is NaN for a
// category, and for a missing value. The item may be Unknown.
func (v *CatalogueValues) Value(item int32, feature int) (number float64, text string) {
	if item == Unknown {
		return math.NaN(), ""
	}
	numbers, categories := v.table.rowOf(item)
	if feature < len(numbers) {
		return float64(numbers[feature]), ""
	}
	feature -= len(numbers)
	return math.NaN(), v.texts[feature][categories[feature]]
}
