package server

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"iter"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/internal/bitset"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// exploredPart says that exploration draws from the least-shown tenth of the items.
const exploredPart = 10

// exposure says how much each item was shown. It comes from the data set alone, so that all servers
// make the same choices.
type exposure struct {
	shown []float64 // by item
	order []int32   // the least shown first, without retired items and those of the ranker alone
	ranks []int32   // of each item in order, from 1; 0 for the others
}

// readExposure counts impressions. In a data set without any, the items' popularity stands in.
func (c *catalogue) readExposure(ctx context.Context, stored *dataset.Dataset) error {
	e := exposure{shown: c.popularity.scores, order: slices.Clone(c.popularity.order)}
	if stored.Meta().Ranking != nil {
		log, err := impressions.Open(ctx, stored)
		if err != nil {
			return err
		}
		e.shown, err = log.CountShown(ctx, c.listAllIDs(), c.asOfMS+1)
		if err := errors.Join(err, log.Close()); err != nil {
			return err
		}
	}
	slices.SortFunc(e.order, e.compareItems)
	e.ranks = make([]int32, c.users.Meta().Items)
	for k, item := range e.order {
		e.ranks[item] = int32(k + 1)
	}
	c.exposure = e
	return nil
}

func (e *exposure) countShown(item int32) float64 {
	if isStranger(item) {
		return 0
	}
	return e.shown[item]
}

func (e *exposure) compareItems(a, b int32) int {
	return cmp.Or(cmp.Compare(e.countShown(a), e.countShown(b)), cmp.Compare(a, b))
}

// explorePlaces reserves each place without a pin, with the probability q.explore, for one of the
// least-shown items.
func (c *catalogue) explorePlaces(q *query, user string) {
	if q.explore == 0 {
		return
	}
	// Different users may send the same id.
	seed := sha256.Sum256([]byte(spelling.Canonical(strings.TrimSpace(user)) + "\n" + q.id))
	random := rand.New(rand.NewPCG(binary.BigEndian.Uint64(seed[:]), binary.BigEndian.Uint64(seed[8:])))
	var isPinned bitset.Set
	for _, r := range q.reserved {
		isPinned.Add(int32(r.place))
	}
	var places []int
	for place := range q.count {
		if random.Float64() < q.explore && !isPinned.Has(int32(place)) {
			places = append(places, place)
		}
	}
	if len(places) == 0 {
		return
	}
	items, rankOf := c.sortByExposure(q)
	open := newRankSet(len(items))
	for _, item := range q.hidden {
		open.remove(rankOf(item))
	}
	for item := range eachItem(q.blocked) {
		open.remove(rankOf(item))
	}
	for _, place := range places {
		for item := range q.reserved {
			open.remove(rankOf(item))
		}
		for item := range q.tally.eachExcluded {
			open.remove(rankOf(item))
		}
		choices := c.exposure.countLeastShown(items, open)
		if choices == 0 || place >= len(items) { // the page ends before this place
			return
		}
		item := items[open.findNth(random.IntN(choices))]
		q.tally.admit(item)
		q.reserve(reservation{served.Placing{By: served.ByExploration, Probability: q.explore / float64(choices)}, item, place})
	}
}

// sortByExposure returns a query's items, the least shown first. rankOf counts from 1, and is 0 for
// any other item.
func (c *catalogue) sortByExposure(q *query) (items []int32, rankOf func(item int32) int32) {
	if q.allowed == nil {
		return c.exposure.order, func(item int32) int32 { return c.exposure.ranks[item] }
	}
	for _, candidate := range q.listCandidates() {
		items = append(items, candidate.index)
	}
	slices.SortFunc(items, c.exposure.compareItems)
	ranks := make(map[int32]int32, len(items))
	for k, item := range items {
		ranks[item] = int32(k + 1)
	}
	return items, func(item int32) int32 { return ranks[item] }
}

// countLeastShown returns how many of the open items exploration draws from: as many as a tenth of
// all items, and those that tie with the last one.
func (e *exposure) countLeastShown(items []int32, open rankSet) int {
	wanted := min((len(items)+exploredPart-1)/exploredPart, open.countFirst(len(items)))
	if wanted == 0 {
		return 0
	}
	most := e.countShown(items[open.findNth(wanted-1)])
	return open.countFirst(sort.Search(len(items), func(k int) bool { return e.countShown(items[k]) > most }))
}

// rankSet has a bit for each item of a list, so that a draw need not visit each of them.
type rankSet []uint64

// newRankSet returns a set with all items. It also has some bits beyond their end.
func newRankSet(items int) rankSet { return slices.Repeat(rankSet{math.MaxUint64}, items/64+1) }

// remove takes a rank from 1, and ignores 0.
func (s rankSet) remove(rank int32) {
	if rank > 0 {
		s[(rank-1)/64] &^= 1 << ((rank - 1) % 64)
	}
}

// countFirst returns how many of the list's first items the set has.
func (s rankSet) countFirst(items int) (count int) {
	for _, word := range s[:items/64] {
		count += bits.OnesCount64(word)
	}
	return count + bits.OnesCount64(s[items/64]&(1<<(items%64)-1))
}

// findNth returns the index in the list of the set's item number n, from 0.
func (s rankSet) findNth(n int) int {
	at := 0
	for ; n >= bits.OnesCount64(s[at]); at++ {
		n -= bits.OnesCount64(s[at])
	}
	word := s[at]
	for range n {
		word &= word - 1
	}
	return 64*at + bits.TrailingZeros64(word)
}

// eachItem yields the items of a set, in ascending order.
func eachItem(s bitset.Set) iter.Seq[int32] {
	return func(yield func(int32) bool) {
		for i, b := range s {
			for ; b != 0; b &= b - 1 {
				if !yield(int32(8*i + bits.TrailingZeros8(b))) {
					return
				}
			}
		}
	}
}
