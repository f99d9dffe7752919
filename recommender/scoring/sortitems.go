package scoring

import (
	"math/bits"
	"slices"
)

// itemSorter sorts lists of items, and keeps its memory for the next one.
type itemSorter struct{ marks []uint64 } // a bit for each item; all 0 between calls

// sortUnique sorts a list in place, and drops repeated items. If the list has a fair share of the
// catalogue, as many histories do, one pass over a bit for each item is faster than comparisons.
func (s *itemSorter) sortUnique(items []int32) []int32 {
	const wordsPerItem = 16 // from here on, comparisons are faster
	if len(items) == 0 {
		return items
	}
	words := int(slices.Max(items))/64 + 1
	if words > wordsPerItem*len(items) || slices.Min(items) < 0 {
		slices.Sort(items)
		return slices.Compact(items)
	}
	if len(s.marks) < words {
		s.marks = make([]uint64, 2*words)
	}
	for _, item := range items {
		s.marks[item>>6] |= 1 << (item & 63)
	}
	items = items[:0]
	for w, word := range s.marks[:words] {
		for ; word != 0; word &= word - 1 {
			items = append(items, int32(w<<6+bits.TrailingZeros64(word)))
		}
	}
	clear(s.marks[:words])
	return items
}
