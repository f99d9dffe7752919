package server

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/bitset"
	"github.com/ringleader-dev/ringleader/internal/spelling"
	"github.com/ringleader-dev/ringleader/recommender/ranker/live"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

const dayMS = 24 * 60 * 60 * 1000

// catalogue finds the items and users of the data set by their ids.
type catalogue struct {
	data       *dataset.Dataset
	users      *dataset.Dataset   // data, or its ForRanker if the server ranks
	scoring    *scoring.Catalogue // nil if no model has terms
	counts     *live.Counts       // for the ranker; nil before the first one
	readers    sync.WaitGroup     // handlers that read the data set
	popularity popularity
	interests  map[string][]int32 // the items of each interest, with retired ones
	meta       dataset.Meta
	asOfMS     int64
	presentMS  int64 // asOfMS, unless stray timestamps decide that
	items      map[string]int32
	ids        []string // by item, without those that only a ranker knows
	// places where items are shown; nil: the data set has no ranking requests
	surfaces []string
	// The server has a model that finds items, and one that ranks them.
	retrieves, ranks bool
	// logs says that the server has a served log. values may be nil.
	logs      bool
	values    *impressions.CatalogueValues
	exposure  exposure // only if an arm explores
	groupings sync.Map // see findGrouping
	// candidates of the page, if the server does not find items
	pageItems []string
	examples  []string // users that the page shows
	// how the stored ids write whole numbers
	itemSpelling, userSpelling spelling.Numbers

	retiredOutside bitset.Set // retired items that only the ranker knows

	blocked  blockedItems
	removals *removals
	// the server's list; nil: there is none
	blockedUsers *atomic.Pointer[blockedList]

	clock Clock // WallClock or DataClock; empty without a ranker
	endMS int64 // the time up to which the data set has all actions
}

func newCatalogue(d *dataset.Dataset, asOfMS int64) *catalogue {
	c := &catalogue{data: d, users: d, meta: d.Meta(), asOfMS: asOfMS, items: make(map[string]int32, d.Meta().Items)}
	c.interests = map[string][]int32{}
	c.removals = &removals{}
	if c.meta.Ranking != nil {
		c.surfaces = c.meta.Ranking.Surfaces
	}
	for i := range c.meta.Items {
		id, _, interest := d.Item(i)
		c.items[id], c.interests[interest] = int32(i), append(c.interests[interest], int32(i))
		c.itemSpelling.Add(id)
		c.ids = append(c.ids, id)
	}
	for u := range c.meta.Users {
		c.userSpelling.Add(d.User(u).ID)
	}
	c.presentMS = scoring.FindPresent(d, asOfMS)
	c.popularity = sortByPopularity(d, scoring.CountPopular(d, c.presentMS))
	c.examples = c.findExamples()
	return c
}

// popularity is the ranking for a user without known items.
type popularity struct {
	scores []float64 // by item
	order  []int32   // the best first, without retired items
}

func sortByPopularity(d *dataset.Dataset, scores []float64) popularity {
	var order []int32
	for item := range int32(len(scores)) {
		if !d.Retired(item) {
			order = append(order, item)
		}
	}
	slices.SortFunc(order, func(a, b int32) int { return cmp.Or(cmp.Compare(scores[b], scores[a]), cmp.Compare(a, b)) })
	return popularity{scores, order}
}

// listShown lists the items that were shown most before the as-of time, or the popular ones if the
// server has no ranker.
func (c *catalogue) listShown() []string {
	items := takeUnblocked(c.popularity.order, nil, candidatesToRank)
	if c.counts != nil && c.counts.Items != nil {
		items = c.counts.Items.MostShown(candidatesToRank, c.asOfMS+1)
	}
	ids := []string{}
	for _, i := range items {
		ids = append(ids, c.itemID(i))
	}
	return ids
}

// listAllIDs also has the items that only a ranker knows.
func (c *catalogue) listAllIDs() []string {
	ids := make([]string, c.users.Meta().Items)
	for item := range ids {
		ids[item] = c.itemID(int32(item))
	}
	return ids
}

func (c *catalogue) itemID(i int32) string {
	if int(i) < len(c.ids) {
		return c.ids[i]
	}
	id, _, _ := c.data.Item(int(i))
	return id
}

func (c *catalogue) itemText(i int32) string {
	_, text, _ := c.data.Item(int(i))
	return text
}

// findUser returns the actions of a user up to the as-of time. Users are in the order of
// Meta.CompareUsers.
func (c *catalogue) findUser(id string) (s dataset.Sequence, found bool) {
	u, found := c.findUserNumber(id)
	if !found {
		return s, false
	}
	return c.readUser(u), true
}

// findUserNumber does not find users who are gone.
func (c *catalogue) findUserNumber(id string) (u int, found bool) {
	u, found = c.findStoredUser(id)
	return u, found && !c.isGone(id)
}

func (c *catalogue) findStoredUser(id string) (u int, found bool) {
	return spelling.Find(&c.userSpelling, id, c.users.FindUser)
}

// findItem returns the number of an item, whose id may be spelled as in the imported log.
func (c *catalogue) findItem(id string) (item int32, found bool) {
	return spelling.Find(&c.itemSpelling, id, func(id string) (int32, bool) {
		item, found := c.items[id]
		return item, found
	})
}

// readUser returns the actions of a user up to the as-of time. Appending to the slices copies them.
func (c *catalogue) readUser(u int) dataset.Sequence {
	s := c.users.User(u)
	return s.Slice(0, s.Past(c.asOfMS+1))
}

// timeOf returns the time at which a user with these actions is served: the as-of time, or the time
// of the newest action if that is later.
func (c *catalogue) timeOf(h *dataset.Sequence) int64 {
	if n := len(h.TimeMS); n > 0 {
		return max(c.asOfMS, h.TimeMS[n-1])
	}
	return c.asOfMS
}

// sortActions returns the actions of a user by time. Actions of the same time keep their order.
func sortActions(s dataset.Sequence) dataset.Sequence {
	order := make([]int, len(s.Item))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(s.TimeMS[a], s.TimeMS[b]) })
	return pickActions(s, order)
}

// pick returns the elements of a list in another order. It returns nil for nil.
func pick[T any](list []T, order []int) []T {
	if list == nil {
		return nil
	}
	out := make([]T, len(order))
	for k, i := range order {
		out[k] = list[i]
	}
	return out
}
