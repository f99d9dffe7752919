package ranking

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset/impressions"
)

// A feature that was computed after the request, such as a price from a table of sales, can give
// away the label. The ranker then looks excellent here and fails in service. No honest feature of
// an impression predicts a click almost perfectly, so the report names every one that does.
const (
	suspectAUC = .95
	// leastOfClass is the number of impressions with the label, and without it, below which a high
	// AUC may be chance.
	leastOfClass = 20
	// mostBounds limits the ranges into which a number is divided.
	mostBounds = 255
)

// FindLeaks returns a note for each feature that alone predicts a label almost perfectly.
func (p *Impressions) FindLeaks() (notes []string) {
	numbers, categories := p.Meta.ListColumns()
	for f, feature := range slices.Concat(numbers, categories) {
		var groups []int32
		if f < len(numbers) {
			groups = groupNumbers(listColumn(p.requests, func(r impressions.Request, i int) float32 { return r.Number(i, f) }))
		} else {
			var names impressions.Names
			groups = listColumn(p.requests, func(r impressions.Request, i int) int32 { return names.Add(r.Category(i, f-len(numbers))) })
		}
		for l, label := range p.Meta.Labels {
			if area := p.measureGroups(groups, l); area >= suspectAUC {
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

// groupNumbers divides numbers at their quantiles. A missing number, and each value that is a
// quantile itself, such as the 0 of a mostly empty column, gets a group of its own.
func groupNumbers(values []float32) []int32 {
	var bounds []float32
	stride := len(values)/(16*mostBounds) + 1
	for i := 0; i < len(values); i += stride {
		if !math.IsNaN(float64(values[i])) {
			bounds = append(bounds, values[i])
		}
	}
	slices.Sort(bounds)
	ranges := min(mostBounds, len(bounds)/leastOfClass+1)
	var quantiles []float32
	for k := 0; k < ranges && len(bounds) > 0; k++ {
		quantiles = append(quantiles, bounds[k*len(bounds)/ranges])
	}
	quantiles = slices.Compact(quantiles)
	groups := make([]int32, len(values))
	for i, x := range values {
		if math.IsNaN(float64(x)) {
			continue
		}
		place, isBound := slices.BinarySearch(quantiles, x)
		if groups[i] = int32(2*place + 1); isBound {
			groups[i]++
		}
	}
	return groups
}

// measureGroups returns the AUC of scoring each impression by how often its group has a label. It
// takes those rates from the other half of the users, or small groups would predict themselves.
func (p *Impressions) measureGroups(groups []int32, label int) float64 {
	type cell struct{ yes, no, score float64 }
	cells := make([]cell, 2*(slices.Max(groups)+1)) // by group and half
	var all cell
	for i, group := range groups {
		c := &cells[2*group+p.User[i]%2]
		if p.Labels[i]>>label&1 == 1 {
			c.yes++
			all.yes++
		} else {
			c.no++
			all.no++
		}
	}
	if min(all.yes, all.no) < leastOfClass {
		return 0
	}
	for i := range cells {
		other := cells[i^1]
		cells[i].score = (other.yes + all.yes/(all.yes+all.no)) / (other.yes + other.no + 1)
	}
	slices.SortFunc(cells, func(a, b cell) int { return cmp.Compare(a.score, b.score) })
	var below, pairs float64
	for _, c := range cells {
		pairs += c.yes * (below + c.no/2)
		below += c.no
	}
	return pairs / (all.yes * all.no)
}
