package server

import (
	"slices"

	"github.com/ringleader-dev/ringleader/internal/bitset"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// strangers are the candidates of a request that the data set does not have, such as this morning's
// stories. The ranker scores them as new items. Within their query, they have the numbers -1, -2
// and so on.
type strangers struct {
	ids     []string
	numbers map[string]int32
	// actions are those of the user on any unknown item.
	actions []unknownAction
}

type unknownAction struct {
	item   string
	action int32
}

func isStranger(item int32) bool { return item < 0 }

func (q *query) addUnknownAction(item string, action int32) {
	q.unknown = append(q.unknown, item)
	q.strangers.actions = append(q.strangers.actions, unknownAction{item, action})
}

// findCandidates returns a number for each candidate, and adds the strangers to q.unknown.
func (c *catalogue) findCandidates(q *query, ids []string) []int32 {
	s, items := &q.strangers, make([]int32, len(ids))
	for i, id := range ids {
		var isKnown bool
		if items[i], isKnown = c.findItem(id); isKnown {
			continue
		}
		q.unknown = append(q.unknown, id)
		if s.numbers == nil {
			s.numbers = map[string]int32{}
		}
		if s.numbers[id] == 0 {
			s.ids = append(s.ids, id)
			s.numbers[id] = -int32(len(s.ids))
		}
		items[i] = s.numbers[id]
	}
	return items
}

// findInQuery returns the number of an item of the data set, or of a stranger.
func (c *catalogue) findInQuery(q *query, id string) (item int32, found bool) {
	if item, found = c.findItem(id); !found {
		item, found = q.strangers.numbers[id]
	}
	return item, found
}

// nameItem returns the id of an item of a query.
func (c *catalogue) nameItem(q *query, item int32) string {
	if isStranger(item) {
		return q.strangers.ids[-item-1]
	}
	return c.itemID(item)
}

// dropUnwantedStrangers applies all that hides a known item to the strangers, by their ids. blocked
// has the ids that the request blocks, and skipped the types of actions whose items it leaves out.
func (c *catalogue) dropUnwantedStrangers(q *query, blocked []string, skipped bitset.Set) {
	if len(q.strangers.ids) == 0 {
		return
	}
	hidden := map[string]bool{}
	for _, id := range blocked {
		hidden[spelling.Canonical(id)] = true
	}
	for _, a := range q.strangers.actions {
		if q.newOnly || skipped.Has(a.action) {
			hidden[spelling.Canonical(a.item)] = true
		}
	}
	var listed map[string]bool
	if c.blocked.current != nil && c.blocked.current.Load() != nil {
		listed = c.blocked.current.Load().items
	}
	q.allowed = slices.DeleteFunc(q.allowed, func(item int32) bool {
		if !isStranger(item) {
			return false
		}
		id := spelling.Canonical(c.nameItem(q, item))
		_, wasRetired := c.removals.kept[id]
		return hidden[id] || listed[id] || c.removals.retired[id] || wasRetired
	})
}
