package impressions

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/bitset"
	"github.com/ringleader-dev/ringleader/internal/ieee"
)

// summary describes some impressions well enough to fit an encoding on them. A column that was
// added later is missing in all of them.
type summary struct {
	Requests   int                `json:"requests"`
	Counts     labelCounts        `json:"counts"`
	Numbers    []numberSummary    `json:"numbers,omitempty"`
	Categories []map[string]int64 `json:"categories,omitempty"` // the commonest values
	// Positions has the counts of each position that is not missing.
	Positions map[int32]labelCounts `json:"positions,omitempty"`
}

const (
	// mostRows is the largest number of a category's values that get a row of their own. All other
	// values share one more row.
	mostRows = 1<<16 - 1
	// A summary treats greater positions as this one.
	lastPosition = 1000
)

// summarizer collects a summary.
type summarizer struct {
	summary
	names      *Names
	position   positionColumn
	numbers    []quantileSample
	categories []map[int32]int64
}

func (w *writer) newSummarizer() *summarizer {
	s := &summarizer{names: &w.Names, position: findPosition(w.Numbers, w.Categories, w.Position)}
	s.Counts, s.Positions = newLabelCounts(w.columns.labels), map[int32]labelCounts{}
	s.numbers = make([]quantileSample, w.columns.numbers)
	for range w.columns.categories {
		s.categories = append(s.categories, map[int32]int64{})
	}
	return s
}

func (s *summarizer) addRequest(request []Impression, ofPart int) {
	s.Requests += countRequests(request, ofPart)
	for i := range request {
		x := &request[i]
		s.Counts.addImpression(x.Labels)
		for c, value := range x.Numbers {
			s.numbers[c].addValue(value)
		}
		for c, value := range x.Categories {
			s.categories[c][value]++
		}
		position := s.position.readPosition(func(c int) float32 { return x.Numbers[c] }, func(c int) string { return s.names.nameOf(x.Categories[c]) })
		if dataset.IsMissingNumber(position) {
			continue
		}
		place := int32(max(-lastPosition, min(position, lastPosition)))
		if s.Positions[place] == nil {
			s.Positions[place] = make(labelCounts, len(s.Counts))
		}
		s.Positions[place].addImpression(x.Labels)
	}
}

func (s *summarizer) summarize() *summary {
	for i := range s.numbers {
		s.Numbers = append(s.Numbers, s.numbers[i].summarize())
	}
	for _, counts := range s.categories {
		named := make(map[string]int64, len(counts))
		for value, n := range counts {
			named[s.names.nameOf(value)] = n
		}
		for _, value := range sortByCount(named)[min(len(named), 2*mostRows):] {
			delete(named, value)
		}
		s.Categories = append(s.Categories, named)
	}
	return &s.summary
}

// sortByCount returns the values, the commonest one first.
func sortByCount(counts map[string]int64) []string {
	return slices.SortedFunc(maps.Keys(counts), func(a, b string) int { return cmp.Or(cmp.Compare(counts[b], counts[a]), strings.Compare(a, b)) })
}

// encodingFit adds up the summaries of the training days.
type encodingFit struct {
	total   summary // without numbers
	numbers [][]numberSummary
}

func newEncodingFit(c columns) *encodingFit {
	f := &encodingFit{numbers: make([][]numberSummary, c.numbers)}
	f.total = summary{Counts: newLabelCounts(c.labels), Positions: map[int32]labelCounts{}}
	for range c.categories {
		f.total.Categories = append(f.total.Categories, map[string]int64{})
	}
	return f
}

func (f *encodingFit) addSummary(s *summary) {
	t := &f.total
	t.Requests += s.Requests
	t.Counts.addCounts(s.Counts, 1)
	for c := range min(len(s.Numbers), len(f.numbers)) {
		if len(s.Numbers[c].Points) > 0 {
			f.numbers[c] = append(f.numbers[c], s.Numbers[c])
		}
	}
	for c, counts := range t.Categories {
		if c >= len(s.Categories) {
			counts[""] += s.Counts[0]
			continue
		}
		for value, n := range s.Categories[c] {
			counts[value] += n
		}
	}
	for place, counts := range s.Positions {
		if t.Positions[place] == nil {
			t.Positions[place] = make(labelCounts, len(t.Counts))
		}
		t.Positions[place].addCounts(counts, 1)
	}
}

// fitRanking gives a ranking the encoding of its training impressions, as far as these determine
// it.
func (f *encodingFit) fitRanking(r *dataset.Ranking) {
	a, all := r.Archive, f.total.Counts[0]
	r.TrainRequests = f.total.Requests
	for l := range r.Labels {
		r.LabelRates = append(r.LabelRates, float64(f.total.Counts[1+l])/float64(max(f.total.Counts.countKnown(l), 1)))
	}
	var e dataset.FeatureEncoding
	var missing, rows bitset.Set
	position := findPosition(a.Numbers, a.Categories, a.Position)
	for c, column := range a.Numbers {
		if c == position.number {
			continue
		}
		present := int64(0)
		for _, day := range f.numbers[c] {
			present += day.Count
		}
		// a new item lacks the features of the catalogue
		if present < all || !column.InImpressions {
			missing.Add(int32(len(e.Numbers)))
		}
		e.Numbers = append(e.Numbers, dataset.NumberFeature{Feature: column.Feature})
		fitNumber(&e.Numbers[len(e.Numbers)-1], f.numbers[c])
	}
	firstRow := int32(0)
	for c, column := range a.Categories {
		if c == position.category {
			continue
		}
		category, others := fitCategory(column.Feature, f.total.Categories[c], all)
		for row := range int32(len(category.Values)) + int32(min(others, 1)) {
			rows.Add(firstRow + row)
		}
		e.Categories = append(e.Categories, category)
		firstRow += int32(len(category.Values)) + 1
	}
	if len(e.Numbers)+len(e.Categories) > 0 {
		r.Features = &e
	}
	if all > 0 {
		r.Coverage = &dataset.Coverage{Missing: missing, Rows: rows}
	}
	r.Positions = f.fitPositions(a.Position, r.LabelRates)
}

// fitCategory gives a row to each value that is common enough. others counts the remaining ones of
// all impressions.
func fitCategory(named dataset.Feature, counts map[string]int64, all int64) (f dataset.CategoryFeature, others int64) {
	f, others = dataset.CategoryFeature{Feature: named, Values: []string{}}, all
	maps.DeleteFunc(counts, func(_ string, n int64) bool { return n < dataset.LeastOfRow })
	values := sortByCount(counts)
	for _, value := range values[:min(len(values), mostRows)] {
		f.Values = append(f.Values, value)
		others -= counts[value]
	}
	if !named.InImpressions && !slices.Contains(f.Values, "") { // for new items
		f.Values = append(f.Values, "")
	}
	slices.Sort(f.Values)
	f.Commonest = int32(len(f.Values))
	if len(values) > 0 && counts[values[0]] >= others {
		f.Commonest = f.FindRow(values[0])
	}
	return f, others
}

// fitPositions returns nil if no training impression has a position.
func (f *encodingFit) fitPositions(name string, rates []float64) *dataset.PositionEncoding {
	t := &f.total
	if len(t.Positions) == 0 {
		return nil
	}
	e, missing := &dataset.PositionEncoding{Name: name}, slices.Clone(t.Counts)
	var rows []labelCounts
	var points []weighted
	for _, place := range slices.Sorted(maps.Keys(t.Positions)) {
		if len(rows) == 0 || rows[len(rows)-1][0] >= dataset.LeastOfRow {
			e.Places, rows = append(e.Places, place), append(rows, make(labelCounts, len(t.Counts)))
		}
		rows[len(rows)-1].addCounts(t.Positions[place], 1)
		missing.addCounts(t.Positions[place], -1)
		points = append(points, weighted{float32(place), float64(t.Positions[place][0])})
	}
	e.Median = e.FindRow(findQuantiles(points, 2)[0])
	for _, counts := range append(rows, missing) {
		for l, average := range rates {
			rate := (float64(counts[1+l]) + float64(dataset.LeastOfRow/2*average)) / float64(counts.countKnown(l)+dataset.LeastOfRow/2)
			e.Biases = append(e.Biases, float32(Logit(rate)-Logit(average)))
		}
	}
	return e
}

// Logit returns the logit of a rate, which may be 0 or 1.
func Logit(rate float64) float64 {
	const least = 1e-6
	rate = math.Max(least, math.Min(rate, 1-least))
	return ieee.Log(rate / (1 - rate))
}
