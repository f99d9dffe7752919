package server

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/served"
)

// A page is made in two steps. Pins and exploration first reserve places, whatever the scores are.
// The best other items that the limit admits then fill the remaining places.

// Pin puts an item at a place of the page, unless the item is blocked, retired or filtered out.
type Pin struct {
	Item  string `json:"item"`
	Place int    `json:"place"` // from 1
}

// cutCount reads NAME=NUMBER, whose name may have any characters.
func cutCount(text string) (name string, count int, err error) {
	at := strings.LastIndex(text, "=")
	if at < 0 {
		return "", 0, fmt.Errorf("%q has no =", text)
	}
	count, err = strconv.Atoi(strings.TrimSpace(text[at+1:]))
	return strings.TrimSpace(text[:at]), count, err
}

const maxPins = 100

// reservation is a place whose item does not depend on the scores.
type reservation struct {
	served.Placing
	item  int32
	place int // from 0
}

// readPins reserves the places of the pinned items that the page may have.
func (c *catalogue) readPins(q *query, pins []Pin) error {
	if len(pins) > maxPins {
		return badRequest("pins has %d items: want at most %d", len(pins), maxPins)
	}
	for k, pin := range pins {
		switch {
		case pin.Item == "":
			return badRequest("pins[%d].item is missing: want an id", k)
		case pin.Place < 1 || pin.Place > q.count:
			return badRequest("pins[%d].place is %d: want 1 to %d, which is the count", k, pin.Place, q.count)
		case slices.ContainsFunc(pins[:k], func(other Pin) bool { return other.Place == pin.Place }):
			return badRequest("pins[%d].place is %d, like that of an earlier pin: want one item for each place", k, pin.Place)
		}
		item, isKnown := c.findInQuery(q, pin.Item)
		switch {
		case !isKnown || !c.isAllowed(q, item):
			q.droppedPins = append(q.droppedPins, pin.Item)
		case q.isReserved(item):
			return badRequest("pins[%d].item is %.100q, like that of an earlier pin: want one place for each item", k, pin.Item)
		case !q.tally.admit(item):
			return badRequest("pins[%d].item is %.100q, whose category the earlier pins have filled: want a larger limit.items than %d", k, pin.Item, q.tally.most)
		default:
			q.reserve(reservation{served.Placing{By: served.ByPin, Probability: 1}, item, pin.Place - 1})
		}
	}
	return nil
}

func (c *catalogue) isAllowed(q *query, item int32) bool {
	if slices.Contains(q.hidden, item) {
		return false
	}
	if q.allowed != nil {
		return slices.Contains(q.allowed, item)
	}
	return !q.blocked.Has(item) && !c.isRetired(item)
}

func (q *query) reserve(r reservation) {
	if q.reserved == nil {
		q.reserved = map[int32]reservation{}
	}
	q.reserved[r.item] = r
}

func (q *query) isReserved(item int32) bool {
	_, found := q.reserved[item]
	return found
}

// arrange returns the page, as ranks among so many items in the order of their scores. If they do
// not fill it, the reserved items behind the gap move up.
func (q *query) arrange(items int, itemAt func(rank int) int32) []int {
	type placed struct{ rank, place int }
	var fixed []placed
	ranks := make([]int, 0, min(items, q.count))
	free := q.count - len(q.reserved)
	for rank := 0; rank < items && len(ranks)+len(fixed) < q.count; rank++ {
		item := itemAt(rank)
		if r, isReserved := q.reserved[item]; isReserved {
			fixed = append(fixed, placed{rank, r.place})
		} else if len(ranks) < free && q.tally.admit(item) {
			ranks = append(ranks, rank)
		}
	}
	slices.SortFunc(fixed, func(a, b placed) int { return cmp.Compare(a.place, b.place) })
	for _, f := range fixed {
		ranks = slices.Insert(ranks, min(f.place, len(ranks)), f.rank)
	}
	return ranks
}

// listPlacings returns nil if the scores alone have decided the page.
func (q *query) listPlacings() []served.Placing {
	if len(q.reserved) == 0 && q.explore == 0 {
		return nil
	}
	placings := make([]served.Placing, len(q.found))
	for i := range placings {
		placings[i].Probability = 1 - q.explore
		if r, isReserved := q.reserved[q.found[i].index]; isReserved {
			placings[i] = r.Placing
		}
	}
	return placings
}
