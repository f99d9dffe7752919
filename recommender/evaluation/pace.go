package evaluation

import (
	"cmp"
	"slices"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/stat"

	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// clearErrors is the number of standard errors by which a short window must beat the week.
const clearErrors = 2

// chooseTrendHours returns the window whose most popular items find the most targets, as
// scoring.Terms.TrendHours. That needs no model, so the weights are then scored for one window
// only.
func (v *validation) chooseTrendHours(c *scoring.Catalogue) (chosen int) {
	if len(v.members) < fewestValidationUsers {
		return 0
	}
	week, most := v.measureTrends(c.Trends), 0.0
	for _, hours := range scoring.ShortTrendHours() {
		leads := v.measureTrends(c.For(&scoring.Terms{TrendHours: hours}).Trends)
		floats.Sub(leads, week)
		lead, deviation := stat.MeanStdDev(leads, nil)
		if lead > max(most, clearErrors*stat.StdErr(deviation, float64(len(leads)))) {
			chosen, most = hours, lead
		}
	}
	return chosen
}

// measureTrends returns, by member, the share of its targets among the ten highest trends, plus
// that among the ten highest of items that it did not have.
func (v *validation) measureTrends(trends []float64) []float64 {
	var ranked []int32
	for item, trend := range trends {
		if trend > 0 && !v.isRetired(int32(item)) {
			ranked = append(ranked, int32(item))
		}
	}
	slices.SortFunc(ranked, func(a, b int32) int { return cmp.Or(cmp.Compare(trends[b], trends[a]), cmp.Compare(a, b)) })
	shares := make([]float64, len(v.members))
	for k, m := range v.members {
		had := listDistinct(v.readActions(k).Item)
		fresh := slices.DeleteFunc(slices.Clone(ranked[:min(len(ranked), recallAt+len(had))]), func(item int32) bool {
			_, found := slices.BinarySearch(had, item)
			return found
		})
		for _, list := range [][]int32{ranked, fresh} {
			for _, item := range m.targets {
				if slices.Contains(list[:min(len(list), recallAt)], item) {
					shares[k] += 1 / float64(len(m.targets))
				}
			}
		}
	}
	return shares
}
