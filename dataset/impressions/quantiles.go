package impressions

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/counter"
)

// mostSampled limits the memory for each number. A quantile of half as many values is off by about
// half a percentile.
const mostSampled = 1 << 14

// quantileSample keeps a random sample of a number's values. Whenever the sample is full, it drops
// half of them, and from then on takes half as many.
type quantileSample struct {
	values      []float32
	levels      []uint8 // of each value: the number of halvings that it survives
	halvings    uint8
	least, most float32 // of all values
	count       int64
}

// addValue offers a value to the sample.
func (s *quantileSample) addValue(x float32) {
	if dataset.IsMissingNumber(x) {
		return
	}
	if s.count++; s.count == 1 {
		s.least, s.most = x, x
	}
	s.least = min(s.least, x)
	s.most = max(s.most, x)
	level := uint8(bits.TrailingZeros64(counter.Mix(uint64(s.count))))
	if level < s.halvings {
		return
	}
	s.values = append(s.values, x)
	s.levels = append(s.levels, level)
	if len(s.values) <= mostSampled {
		return
	}
	s.halvings++
	kept := 0
	for i, level := range s.levels {
		if level >= s.halvings {
			s.values[kept] = s.values[i]
			s.levels[kept] = level
			kept++
		}
	}
	s.values = s.values[:kept]
	s.levels = s.levels[:kept]
}

// numberSummary describes the values of a number on one day.
type numberSummary struct {
	Count int64   `json:"count"` // of the values that are not missing
	Least float32 `json:"least"`
	Most  float32 `json:"most"`
	// Points each stand for an equal share of the values, in ascending order.
	Points []float32 `json:"points"`
}

const (
	pointsOfDay   = 64
	rampsOfNumber = 8
)

func (s *quantileSample) summarize() numberSummary {
	slices.Sort(s.values)
	out := numberSummary{Count: s.count, Least: s.least, Most: s.most}
	points := min(len(s.values), pointsOfDay)
	for k := range points {
		out.Points = append(out.Points, s.values[(2*k+1)*len(s.values)/(2*points)])
	}
	return out
}

// fitNumber sets the edges and the median of a number, from the days that have values of it.
// Without such days it has no edges.
func fitNumber(f *dataset.NumberFeature, days []numberSummary) {
	f.Edges = []float32{}
	if len(days) == 0 {
		return
	}
	var points []weighted
	least, most := days[0].Least, days[0].Most
	for _, day := range days {
		least = min(least, day.Least)
		most = max(most, day.Most)
		for _, x := range day.Points {
			points = append(points, weighted{x, float64(day.Count) / float64(len(day.Points))})
		}
	}
	inner := findQuantiles(points, rampsOfNumber)
	f.Median = inner[rampsOfNumber/2-1]
	f.Edges = slices.Compact(slices.Concat([]float32{least}, inner, []float32{most}))
}

// weighted is a value that stands for several.
type weighted struct {
	value  float32
	weight float64
}

// findQuantiles returns the parts-1 values that divide some points into parts of equal weight.
func findQuantiles(points []weighted, parts int) (quantiles []float32) {
	slices.SortStableFunc(points, func(a, b weighted) int { return cmp.Compare(a.value, b.value) })
	var total, below float64
	for _, p := range points {
		total += p.weight
	}
	for _, p := range points {
		below += p.weight
		for len(quantiles) < parts-1 && below*float64(parts) > total*float64(len(quantiles)+1) {
			quantiles = append(quantiles, p.value)
		}
	}
	return quantiles
}
