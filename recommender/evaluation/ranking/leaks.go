package ranking

import (
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset/impressions"
)

// A feature that was computed after the request, such as a price from a table of sales, can give
// away the label. The import objects if a feature all but determines a label. One that only orders
// the impressions almost perfectly may be honest, as when only videos can be watched, so the report
// just names it.
const suspectAUC = .95

// FindLeaks returns a note for each feature that alone predicts a label almost perfectly.
func (p *Impressions) FindLeaks() (notes []string) {
	numbers, categories := p.Meta.ListColumns()
	for f, feature := range slices.Concat(numbers, categories) {
		var groups []int32
		if f < len(numbers) {
			groups = impressions.GroupNumbers(listColumn(p.requests, func(r impressions.Request, i int) float32 { return r.Number(i, f) }))
		} else {
			var names impressions.Names
			groups = listColumn(p.requests, func(r impressions.Request, i int) int32 { return names.Add(r.Category(i, f-len(numbers))) })
		}
		for l, label := range p.Meta.Labels {
			area, _ := impressions.MeasureGroups(groups, l, func(i int) (int32, int32) { return p.Labels[i], p.User[i] % 2 })
			if area >= suspectAUC {
				notes = append(notes, fmt.Sprintf("the feature %s alone predicts %s with an AUC of %.3f. If its value, or its being missing, "+
					"is known only after the user has acted, the figures are too high: import without it", feature.Name, label, area))
			}
		}
	}
	return notes
}

// listColumn returns a value for each impression.
func listColumn[T any](requests []impressions.Request, read func(r impressions.Request, i int) T) (values []T) {
	for _, r := range requests {
		for i := range r.Labels() {
			values = append(values, read(r, i))
		}
	}
	return values
}
