package evaluation

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
	"sort"

	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// sparseScores is the source of a baseline: most items have the same score for all members. A
// shortlist has the member's other items and the best of those, and gives the figures of the whole
// catalogue.
type sparseScores struct {
	common []float64 // by item
	// newWriter returns what writes the other scores of member k, for one goroutine; nil: none.
	newWriter func() func(k int, s *sheet)
}

// sheet has the scores of some items.
type sheet struct {
	scores []float64 // by item
	marks  []uint64  // a bit for each item that has a score
	isFull bool      // see fill
}

func newSheet(items int) *sheet {
	return &sheet{scores: make([]float64, items), marks: make([]uint64, items/64+1)}
}

func (s *sheet) has(item int32) bool { return s.marks[item>>6]>>(item&63)&1 != 0 }

// scoreOf returns the score of an item, which begins at initial.
func (s *sheet) scoreOf(item int32, initial float64) *float64 {
	if !s.has(item) {
		s.marks[item>>6] |= 1 << (item & 63)
		s.scores[item] = initial
	}
	return &s.scores[item]
}

// fill gives every item of an empty sheet the score 0, so that the caller can add to scores
// directly. That pays if it makes more additions than there are items.
func (s *sheet) fill() {
	s.isFull = true
	clear(s.scores)
	last := len(s.marks) - 1
	for i := range last {
		s.marks[i] = math.MaxUint64
	}
	s.marks[last] = 1<<(len(s.scores)%64) - 1
}

// eachItem yields the items with a score, ascending.
func (s *sheet) eachItem(yield func(int32) bool) {
	for i, word := range s.marks {
		for ; word != 0; word &= word - 1 {
			if !yield(int32(64*i + bits.TrailingZeros64(word))) {
				return
			}
		}
	}
}

// removeItems takes the scores of some items off the sheet.
func (s *sheet) removeItems(remove func(item int32) bool) {
	for item := range s.eachItem {
		if remove(item) {
			s.marks[item>>6] &^= 1 << (item & 63)
		}
	}
}

func (b sparseScores) open(p *population) (blockScorer, error) {
	s, order, lists := newSheet(p.items), make([]int32, p.items), make([]scoring.Shortlist, 1)
	for i := range order {
		order[i] = int32(i)
	}
	order = slices.DeleteFunc(order, p.isRetired)
	slices.SortFunc(order, func(i, j int32) int { return cmp.Or(cmp.Compare(b.common[j], b.common[i]), cmp.Compare(i, j)) })
	write := func(int, *sheet) {}
	if b.newWriter != nil {
		write = b.newWriter()
	}
	score := func(k, _ int) ([]scoring.Shortlist, error) {
		clear(s.marks)
		s.isFull = false
		write(k, s)
		if s.isFull && len(p.retired) == 0 {
			return []scoring.Shortlist{{Products: s.scores}}, nil
		}
		for _, item := range slices.Concat(p.readActions(k).Item, p.members[k].targets) {
			s.scoreOf(item, b.common[item])
		}
		if len(p.retired) > 0 {
			s.removeItems(p.isRetired)
		}
		b.makeShortlist(&lists[0], s, order, p.countPlaces())
		return lists, nil
	}
	return blockScorer{1, score, func() error { return nil }}, nil
}

// makeShortlist lists a sheet and the first other items in the order of the common scores. Further
// items with the score of the last one are its twins.
func (b sparseScores) makeShortlist(l *scoring.Shortlist, s *sheet, order []int32, others int) {
	var last int32
	for added := 0; added < others && len(order) > 0; order = order[1:] {
		if last = order[0]; !s.has(last) {
			s.scoreOf(last, b.common[last])
			added++
		}
	}
	twins := sort.Search(len(order), func(i int) bool { return b.common[order[i]] != b.common[last] })
	l.Items, l.Products, l.Twins = l.Items[:0], l.Products[:0], l.Twins[:0]
	for item := range s.eachItem {
		l.Items, l.Products, l.Twins = append(l.Items, item), append(l.Products, s.scores[item]), append(l.Twins, 0)
		if item > last && b.common[item] == b.common[last] {
			twins--
		}
	}
	place, _ := slices.BinarySearch(l.Items, last)
	l.Twins[place] = int32(twins)
}
