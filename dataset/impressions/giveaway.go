package impressions

import (
	"cmp"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Giveaway is a feature that all but determines a label, as the time spent on an item's page does
// for a click. Such a feature was computed after the request, and a ranker that reads it looks
// excellent in its evaluation and fails in service.
//
// A high AUC would not show that. If one item in twenty is a video, the kind of the item predicts
// "watched" with an AUC above 0.95, and is honest. So the feature must also tell who has the label:
// it must explain nearly all of the label's variance.
type Giveaway struct {
	Feature, Label string
	Explained      float64 // share of the label's variance
	Impressions    int     // on which that was measured
}

const (
	leastExplained = .9
	// leastOfClass is the number of impressions with the label, and without it, below which a good
	// prediction may be chance.
	leastOfClass = 20
	// mostBounds limits the ranges into which a number is divided.
	mostBounds = 255
	// The limits of a sample: its impressions, and the feature values in all of them.
	mostCompared, mostValues = 1 << 18, 1 << 23
)

// featureSample has the impressions of the users with the smallest hashes. Whenever it is full, it
// drops half of the users.
type featureSample struct {
	rows   []sampledRow
	halved int // the number of leading zero bits in every kept hash
}

type sampledRow struct {
	user         uint64
	item, labels int32
	numbers      []float32
	categories   []int32
}

func (s *featureSample) lacksUser(hash uint64) bool { return hash > math.MaxUint64>>s.halved }

func (s *featureSample) addUser(id string, shown []Impression) {
	hash := xxhash.Sum64String(id)
	for i := 0; i < len(shown) && !s.lacksUser(hash); i++ {
		x := &shown[i]
		width := len(x.Numbers) + len(x.Categories)
		if width == 0 {
			return
		}
		s.rows = append(s.rows, sampledRow{hash, x.Item, x.Labels, slices.Clone(x.Numbers), slices.Clone(x.Categories)})
		for len(s.rows) > min(mostCompared, mostValues/width) {
			s.halved++
			s.rows = slices.DeleteFunc(s.rows, func(r sampledRow) bool { return s.lacksUser(r.user) })
		}
	}
}

// findGiveaways leaves out the position and the features of the catalogue, which are known before
// the request.
func (s *featureSample) findGiveaways(source *Source) (found []Giveaway) {
	for f, column := range slices.Concat(source.Numbers, source.Categories) {
		if !column.InImpressions || column.Name == source.Position || len(s.rows) == 0 {
			continue
		}
		groups, isSet := s.groupRows(f, len(source.Numbers))
		best := Giveaway{Feature: column.Name, Impressions: len(s.rows)}
		for l, label := range source.Labels {
			for _, by := range [][]int32{groups, isSet} {
				_, explained := MeasureGroups(by, l, func(i int) (int32, int32) { return s.rows[i].labels, int32(s.rows[i].user % 2) })
				if explained > best.Explained {
					best.Label, best.Explained = label, explained
				}
			}
		}
		if best.Explained >= leastExplained && !s.describesItems(groups) {
			found = append(found, best)
		}
	}
	return found
}

// describesItems tells whether a feature has one value for each item, although most items are shown
// again. It then cannot depend on what a user did.
func (s *featureSample) describesItems(groups []int32) bool {
	ofItem := map[int32]int32{}
	for i, r := range s.rows {
		if group, isKnown := ofItem[r.item]; isKnown && group != groups[i] {
			return false
		}
		ofItem[r.item] = groups[i]
	}
	return 2*len(ofItem) <= len(s.rows)
}

// groupRows divides the rows by the value of feature f, and by whether it has one other than 0. The
// second finds a feature such as the id of an order, whose values never repeat.
func (s *featureSample) groupRows(f, numbers int) (groups, isSet []int32) {
	groups, isSet = make([]int32, len(s.rows)), make([]int32, len(s.rows))
	if f < numbers {
		values := make([]float32, len(s.rows))
		for i, r := range s.rows {
			if values[i] = r.numbers[f]; values[i] > 0 || values[i] < 0 {
				isSet[i] = 1
			}
		}
		return GroupNumbers(values), isSet
	}
	places := map[int32]int32{}
	for i, r := range s.rows {
		name := r.categories[f-numbers]
		if _, isKnown := places[name]; !isKnown {
			places[name] = int32(len(places))
		}
		groups[i], isSet[i] = places[name], min(name, 1)
	}
	return groups, isSet
}

// GroupNumbers divides numbers at their quantiles. A missing number, and each value that is a
// quantile itself, such as the 0 of a mostly empty column, gets a group of its own.
func GroupNumbers(values []float32) []int32 {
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

// MeasureGroups predicts the label of each impression by how often its group has it, and returns
// the AUC and the explained share of the variance. Both are 0 if the label is too rare. describe
// returns the labels of an impression, and in which half of the users it is: 0 or 1. The rates
// come from the other half, or small groups would predict themselves.
func MeasureGroups(groups []int32, label int, describe func(i int) (labels, half int32)) (auc, explained float64) {
	type cell struct{ yes, no, score float64 }
	cells := make([]cell, 2*(slices.Max(groups)+1)) // by group and half
	var all cell
	for i, group := range groups {
		labels, half := describe(i)
		if c := &cells[2*group+half]; labels>>label&1 == 1 {
			c.yes++
			all.yes++
		} else if !IsUnknown(labels, label) {
			c.no++
			all.no++
		}
	}
	if min(all.yes, all.no) < leastOfClass {
		return 0, 0
	}
	rate := all.yes / (all.yes + all.no)
	for i := range cells {
		other := cells[i^1]
		cells[i].score = (other.yes + rate) / (other.yes + other.no + 1)
	}
	slices.SortFunc(cells, func(a, b cell) int { return cmp.Compare(a.score, b.score) })
	var below, pairs, squares float64
	for _, c := range cells {
		pairs += float64(c.yes * (below + c.no/2))
		below += c.no
		squares += float64(c.yes*(1-c.score)*(1-c.score)) + float64(c.no*c.score*c.score)
	}
	return pairs / (all.yes * all.no), 1 - squares/(all.no*rate)
}
