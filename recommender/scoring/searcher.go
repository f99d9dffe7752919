package scoring

import (
	"math"
	"slices"
	"sort"

	"github.com/ringleader-dev/ringleader/internal/bitset"
)

// MaxQueries is the largest number of queries that are searched together.
const MaxQueries = 32

// Query asks for the items that may be among a user's best.
type Query struct {
	User  []float32
	Count int // of the best items; at least 1
	// Own are items that the shortlist must have and that displace no other: those of the history,
	// those that the caller removes, and targets. They may be in any order, and repeated.
	Own []int32
	// Trend is the lowest weight of the trend that the shortlist must serve.
	Trend float64
	// Lists is the number of inverted lists to search, those that are best for Trend. With 0 the
	// search is exact. A large Count and many Own items add lists.
	Lists int
	// Profile is the user's, in a search of the learned score. User then comes from its Widen, and
	// the shortlist has whole scores in place of products.
	Profile *Profile
	// Blocked are items that the caller removes. They displace no other, and unlike Own they are
	// not added to the shortlist, so many of them cost little. Twins may count them.
	Blocked bitset.Set
}

// Shortlist has each item that can reach or tie the first Query.Count places.
type Shortlist struct {
	Items    []int32   // ascending
	Products []float64 // with the user, by DotProduct
	// Twins has, by place, how many later items are left out because they have that item's score
	// with all weights. It is nil unless all products are 0.
	Twins []int32
}

// Searcher searches on one lane of the device.
type Searcher struct {
	*Search
	multiplier *multiplier // nil if the search has no blocks
	users      []float32
	sorter     itemSorter
	races      [MaxQueries]race
	found      [MaxQueries]Shortlist
	heads      [][]float64 // products with the head, by query
}

// NewSearcher opens a lane of the device. Close the searcher before its search.
func (s *Search) NewSearcher() (_ *Searcher, err error) {
	x := &Searcher{Search: s}
	for range MaxQueries {
		x.heads = append(x.heads, make([]float64, len(s.head)))
	}
	if len(s.first) > 0 {
		if x.multiplier, err = newMultiplier(s.o.Device, MaxQueries, s.o.Dim, min(len(s.tail), blockItems(s.o.Device))); err != nil {
			return nil, err
		}
	}
	return x, nil
}

// Close closes the lane.
func (x *Searcher) Close() error {
	if x.multiplier == nil {
		return nil
	}
	return x.multiplier.close()
}

// Find returns the shortlists of up to MaxQueries queries. They are valid until the next call.
func (x *Searcher) Find(queries []Query) ([]Shortlist, error) {
	x.users = x.users[:0]
	races := x.races[:len(queries)]
	for j, q := range queries {
		x.users = append(x.users, q.User...)
		x.beginRace(&races[j], q)
	}
	x.columns.Multiply(x.users, x.heads[:len(queries)])
	for j, q := range queries {
		if q.Profile != nil && races[j].isOpen {
			races[j].enterHead(x.head, x.heads[j], q.Profile)
		}
	}
	if slices.ContainsFunc(races, func(r race) bool { return r.isOpen }) {
		x.multiplier.setRows(x.users)
		if err := x.scan(0, len(races), x.first); err != nil {
			return nil, err
		}
		for j, q := range queries {
			if err := x.scanLists(j, q); err != nil {
				return nil, err
			}
		}
	}
	for j, q := range queries {
		x.makeShortlist(&x.found[j], q.User, &races[j], x.heads[j])
		if q.Profile != nil {
			q.Profile.AddBonuses(&x.found[j])
		}
	}
	return x.found[:len(queries)], nil
}

// race finds the contenders of one query.
type race struct {
	isOpen     bool      // it needs the device's products
	own        []int32   // ascending
	best       []float32 // the highest products so far, as a heap with the lowest first
	blocked    bitset.Set
	margin     float32
	contenders []int32
	twins      map[int32]int32 // by contender
}

// competes tells whether an item can take one of the query's places from another.
func (r *race) competes(item int32) bool {
	if r.blocked.Has(item) {
		return false
	}
	_, isOwn := slices.BinarySearch(r.own, item)
	return !isOwn
}

func (x *Searcher) beginRace(r *race, q Query) {
	*r = race{own: append(r.own[:0], q.Own...), blocked: q.Blocked, best: r.best[:0], contenders: r.contenders[:0]}
	r.own = slices.DeleteFunc(x.sorter.sortUnique(r.own), func(item int32) bool { return !x.has(item) })
	switch scale := x.longest * measureLength(q.User); {
	case scale == 0:
		x.listTies(r, q.Count)
	case !isFinite(scale) || q.Trend < 0 || q.Count >= len(x.tail):
		r.contenders = append(r.contenders, x.tail...)
	default:
		r.isOpen, r.margin = true, float32(2*productError*scale)
		for range q.Count {
			r.best = append(r.best, float32(math.Inf(-1)))
		}
	}
}

// enterHead makes the whole scores of the head the ones to beat. Otherwise all of a tail of nearly
// equal items would be contenders.
func (r *race) enterHead(items []int32, products []float64, p *Profile) {
	for place, item := range items {
		if score := float32(products[place] + p.relatedBonus(item)); score > r.best[0] && r.competes(item) {
			raiseLowest(r.best, float32(products[place]+p.Bonus(item)))
		}
	}
}

// listTies takes the first items of each trend, and counts the others as twins of the last one.
func (x *Searcher) listTies(r *race, count int) {
	r.twins = map[int32]int32{}
	for rest := x.tail; len(rest) > 0; {
		n := sort.Search(len(rest), func(i int) bool { return x.trendOf(rest[i]) != x.trendOf(rest[0]) })
		equal, goal := rest[:n], len(r.contenders)+count
		for rest = rest[n:]; len(equal) > 0 && len(r.contenders) < goal; equal = equal[1:] {
			if r.competes(equal[0]) {
				r.contenders = append(r.contenders, equal[0])
			}
		}
		if len(equal) == 0 {
			continue
		}
		twins := int32(len(equal))
		for _, item := range r.own {
			if _, found := slices.BinarySearch(equal, item); found {
				twins--
			}
		}
		r.twins[r.contenders[goal-1]] = twins
	}
}

// scan runs the races from first up to end over blocks.
func (x *Searcher) scan(first, end int, blocks []block) error {
	for _, b := range blocks {
		products, err := x.multiplier.multiply(first, end, b.columns)
		if err != nil {
			return err
		}
		for j := range end - first {
			if r := &x.races[first+j]; r.isOpen {
				r.run(b.items, products[j*len(b.items):][:len(b.items)])
			}
		}
	}
	return nil
}

func (r *race) run(items []int32, products []float32) {
	for i := 0; ; i++ {
		if i += countBelow(products[i:], r.best[0]-r.margin); i == len(products) {
			return
		}
		if r.competes(items[i]) {
			r.contenders = append(r.contenders, items[i])
			raiseLowest(r.best, products[i])
		}
	}
}

// countBelow returns how many of the first values are below a limit.
func countBelow(values []float32, limit float32) int {
	v := values
	for len(v) > 8 && v[0] < limit && v[1] < limit && v[2] < limit && v[3] < limit && v[4] < limit && v[5] < limit && v[6] < limit && v[7] < limit {
		v = v[8:]
	}
	for len(v) > 0 && v[0] < limit {
		v = v[1:]
	}
	return len(values) - len(v)
}

// raiseLowest replaces the lowest value of a heap if x is higher.
func raiseLowest(heap []float32, x float32) {
	if x <= heap[0] {
		return
	}
	at := 0
	for child := 1; child < len(heap); at, child = child, 2*child+1 {
		if child+1 < len(heap) && heap[child+1] < heap[child] {
			child++
		}
		if x <= heap[child] {
			break
		}
		heap[at] = heap[child]
	}
	heap[at] = x
}

// makeShortlist merges the head with the query's own items and its contenders.
func (x *Searcher) makeShortlist(l *Shortlist, user []float32, r *race, products []float64) {
	r.contenders = append(r.contenders, r.own...)
	*l = Shortlist{Items: l.Items[:0], Products: l.Products[:0]}
	head := x.head
	for _, item := range x.sorter.sortUnique(r.contenders) {
		n := 0
		for n < len(head) && head[n] < item {
			n++
		}
		inHead := n < len(head) && head[n] == item
		l.Items, l.Products = append(l.Items, head[:n]...), append(l.Products, products[:n]...)
		if head, products = head[n:], products[n:]; !inHead {
			l.Items, l.Products = append(l.Items, item), append(l.Products, float64(DotProduct(user, x.embeddingOf(item))))
		}
	}
	l.Items, l.Products = append(l.Items, head...), append(l.Products, products...)
	if len(r.twins) > 0 {
		l.Twins = make([]int32, len(l.Items))
		for item, n := range r.twins {
			place, _ := slices.BinarySearch(l.Items, item)
			l.Twins[place] = n
		}
	}
}

// ListItems returns the shortlist of exactly these items, which may be in any order and repeated.
func (s *Search) ListItems(user []float32, items []int32) Shortlist {
	l := Shortlist{Items: slices.Compact(slices.Sorted(slices.Values(items)))}
	for _, item := range l.Items {
		l.Products = append(l.Products, float64(DotProduct(user, s.embeddingOf(item))))
	}
	return l
}
