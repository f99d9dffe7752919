package server

import (
	"math"
	"strings"
	"sync"
)

// Limit bounds the items of a page that have the same value of a category.
type Limit struct {
	// Category is a feature of the request or of the catalogue, or else "interest".
	Category string `json:"category"`
	Items    int    `json:"items"`
}

// ParseLimit reads CATEGORY=ITEMS. It returns nil for the empty text.
func ParseLimit(text string) (*Limit, error) {
	if text == "" {
		return nil, nil
	}
	name, items, err := cutCount(text)
	if err != nil {
		return nil, badRequest("limit is %.100q: want CATEGORY=ITEMS, such as brand=2", text)
	}
	return &Limit{Category: name, Items: items}, nil
}

// grouping numbers the values of a category. It never changes.
type grouping struct {
	groupOf func(item int32) int32
	members [][]int32 // by group
}

// noGroup is the group of the items without a value.
const noGroup = -1

// groupItems returns the group of each of some items, and the items of each group.
func groupItems(items []int32, values itemValues) (groups []int32, members [][]int32) {
	type value struct {
		number float64
		text   string
	}
	numbers := map[value]int32{}
	for _, item := range items {
		var v value
		if v.number, v.text = values(item); v.text != "" {
			v.number = 0
		} else if math.IsNaN(v.number) {
			groups = append(groups, noGroup)
			continue
		}
		group, isKnown := numbers[v]
		if !isKnown {
			group = int32(len(members))
			numbers[v], members = group, append(members, nil)
		}
		groups, members[group] = append(groups, group), append(members[group], item)
	}
	return groups, members
}

// groupCatalogue groups all items, of which a stranger has no value.
func (c *catalogue) groupCatalogue(values itemValues) *grouping {
	items := make([]int32, c.users.Meta().Items)
	for item := range items {
		items[item] = int32(item)
	}
	groups, members := groupItems(items, values)
	return &grouping{members: members, groupOf: func(item int32) int32 {
		if isStranger(item) {
			return noGroup
		}
		return groups[item]
	}}
}

// groupCandidates groups a query's candidates by a feature that it has sent.
func groupCandidates(q *query, values itemValues) *grouping {
	groups, members := groupItems(q.allowed, values)
	byItem := make(map[int32]int32, len(groups))
	for k, item := range q.allowed {
		byItem[item] = groups[k]
	}
	return &grouping{members: members, groupOf: func(item int32) int32 { return byItem[item] }}
}

// findGrouping groups the catalogue once for each name, which is in small letters.
func (c *catalogue) findGrouping(q *query, name string) (*grouping, error) {
	values := c.findValues(q, name)
	switch {
	case q.hasSent(name) && q.candidates:
		return groupCandidates(q, values), nil
	case q.hasSent(name):
		return nil, badRequest("limit.category is %.100q, which has one value for all items: want candidates with a value for each", name)
	case values == nil && name == "interest" && len(c.interests[""]) < c.meta.Items:
		values = func(item int32) (float64, string) {
			_, _, interest := c.data.Item(int(item))
			return math.NaN(), interest
		}
	case values == nil:
		return nil, badRequest("limit.category is %.100q: want a feature of the request or of the catalogue, or interest if the data set was imported with --interest", name)
	}
	group, _ := c.groupings.LoadOrStore(name, sync.OnceValue(func() *grouping { return c.groupCatalogue(values) }))
	return group.(func() *grouping)(), nil
}

// readLimit sets q.tally.
func (c *catalogue) readLimit(q *query, limit *Limit) (err error) {
	if limit == nil {
		return nil
	}
	if limit.Items < 1 {
		return badRequest("limit.items is %d: want at least 1", limit.Items)
	}
	q.tally = tally{most: limit.Items, counts: map[int32]int{}}
	q.tally.grouping, err = c.findGrouping(q, strings.ToLower(limit.Category))
	return err
}

// tally counts the items of a page by their group. Without a grouping, it admits all items.
type tally struct {
	grouping *grouping
	most     int
	counts   map[int32]int
}

// admit counts an item if its group has room, and tells whether it has.
func (t *tally) admit(item int32) bool {
	if t.grouping == nil {
		return true
	}
	group := t.grouping.groupOf(item)
	if group != noGroup && t.counts[group] >= t.most {
		return false
	}
	t.counts[group]++
	return true
}

// eachExcluded yields the items of the full groups, in any order.
func (t *tally) eachExcluded(yield func(item int32) bool) {
	for group, count := range t.counts {
		if group == noGroup || count < t.most {
			continue
		}
		for _, item := range t.grouping.members[group] {
			if !yield(item) {
				return
			}
		}
	}
}
