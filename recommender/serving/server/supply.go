package server

import (
	"maps"
	"slices"
)

// This file makes the retriever find the items that the rules of a page need.

// spareForLimit is the factor by which a query with a limit asks for more items than it shows.
const spareForLimit = 4

// findWithinLimit searches again, without the full categories, until the found items fill the page
// or no item is left. Most queries need no further search.
func (w *worker) findWithinLimit(q *query, user []float32) error {
	if q.tally.grouping == nil {
		return nil
	}
	further := *q
	further.tally.counts = maps.Clone(q.tally.counts)
	free := q.count - len(q.reserved)
	for round := 0; ; round++ {
		for _, found := range further.found {
			if free > 0 && !q.isReserved(found.index) && further.tally.admit(found.index) {
				if free--; round > 0 {
					q.found = append(q.found, found)
				}
			}
		}
		if free == 0 || len(further.found) < w.countFound(&further) {
			return nil
		}
		if round == 0 {
			further.blocked = slices.Clone(q.blocked)
			further.ranker = nil // it has its candidates, so only the free places need items
		}
		further.count = free
		for _, found := range further.found {
			further.blocked.Add(found.index)
		}
		for item := range further.tally.eachExcluded {
			if !isStranger(item) {
				further.blocked.Add(item)
			}
		}
		if err := w.findBest([]*query{&further}, [][]float32{user}); err != nil {
			return err
		}
	}
}

// addReserved adds the reserved items that the search has not found, with their scores.
func (w *worker) addReserved(q *query, user []float32) {
	var missing []int32
	for _, item := range slices.Sorted(maps.Keys(q.reserved)) {
		switch {
		case slices.ContainsFunc(q.found, func(r Recommendation) bool { return r.index == item }):
		case w.isAdditional(item):
			q.found = append(q.found, Recommendation{index: item})
		default:
			missing = append(missing, item)
		}
	}
	if len(missing) > 0 {
		q.found = append(q.found, w.selectItems(q, w.listItems(q, user, missing))...)
	}
}
