package scoring

import (
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader/dataset"
)

// Profile is what the learned score makes of a user's history, for one kind of list.
type Profile struct {
	*reading
	learned  *Learned
	weights  listWeights
	gates    [gateColumns]float64 // with the weight of the counts
	leaveOut bool
}

// reading is the part of a profile that depends neither on the list nor on the towers.
type reading struct {
	gatesByList [listKinds][gateColumns]float64
	related     *affinity
	own         []int32   // the items of the history, ascending
	ownScores   []float64 // nil if no list shows these items
}

// reader is the memory that Learned.Profile works in.
type reader struct {
	counts userCounts
	in     inputs
	run    pass
	sorter itemSorter
}

var readers = sync.Pool{New: func() any { return new(reader) }}

// Profile describes a user as of l.AtMS, or of the last action if that is later. newOnly asks for
// the score of a list of new items, which ranks the history last.
func (l *Learned) Profile(history *dataset.Sequence, newOnly bool) *Profile {
	atMS := l.AtMS
	if n := len(history.TimeMS); n > 0 {
		atMS = max(atMS, history.TimeMS[n-1])
	}
	memory := readers.Get().(*reader)
	defer readers.Put(memory)
	u := &memory.counts
	u.count(history, l.Positive, l.network.Types, atMS)
	r := &reading{own: memory.sorter.sortUnique(slices.Clone(u.items))}

	in := &memory.in
	*in = inputs{users: appendLogs(in.users[:0], u.total[:]...), items: in.items[:0], own: in.own[:0], pairs: in.pairs[:0], marks: in.marks[:0]}
	in.skipsTrends = true
	showsOwn := !newOnly && !l.LeaveOut
	if showsOwn {
		for place, item := range r.own {
			in.items = append(in.items, l.features[int(item)*itemFeatures:][:itemFeatures]...)
			in.addPair(u, u.row[item], 0, int32(place))
		}
	}
	memory.run.forward(l.network, in)
	if showsOwn {
		r.ownScores = slices.Clone(memory.run.own.out.data)
	}
	for list := range listKinds {
		r.gatesByList[list] = memory.run.gatesOf(0, list)
	}

	r.related = l.relations.relate(u)
	return l.weighReading(r, newOnly)
}

// Reweigh returns what l.Profile would return for the history of p, without reading that again.
// p must be a profile for a list of all items, of a score that differs from l only by WithTowers.
func (l *Learned) Reweigh(p *Profile, newOnly bool) *Profile {
	return l.weighReading(p.reading, newOnly)
}

func (l *Learned) weighReading(r *reading, newOnly bool) *Profile {
	list := allItems
	if newOnly {
		list = newItems
	}
	p := &Profile{reading: r, learned: l, weights: l.weightsOf(list), leaveOut: newOnly || l.LeaveOut}
	for k, gate := range r.gatesByList[list] {
		if k < trendColumns {
			p.gates[k] = p.weights.counts * gate
		} else {
			p.gates[k] = p.weights.related * gate
		}
	}
	if l.network.Types != nil { // in version 1, this column is a trend like the others
		p.gates[untouchedColumn] = 1
	}
	return p
}

// Widen returns the vector with which a search of the learned score multiplies its items.
func (p *Profile) Widen(user []float32) []float32 {
	wide := make([]float32, 0, len(user)+trendColumns)
	for _, x := range user {
		wide = append(wide, float32(p.weights.personal)*x)
	}
	if mix := p.learned.Mix; mix != nil {
		for k, mean := range mix.MeanUser[:min(len(user), len(mix.MeanUser))] {
			wide[k] += float32(p.weights.common-p.weights.personal) * mean
		}
	}
	for _, gate := range p.gates[:trendColumns] {
		wide = append(wide, float32(gate)/p.learned.trendUnit())
	}
	return wide
}

// Bonus returns what an item's score has beyond the product.
func (p *Profile) Bonus(item int32) float64 {
	bonus := p.relatedBonus(item)
	if place, had := slices.BinarySearch(p.own, item); had {
		bonus += p.ownBonus(place)
	}
	return bonus
}

func (p *Profile) relatedBonus(item int32) float64 {
	if p.related.row[item] < 0 {
		return 0
	}
	return scoreRelated(&p.gates, p.related.featuresOf(item))
}

func (p *Profile) ownBonus(place int) float64 {
	if p.leaveOut {
		return -leftOut
	}
	return p.weights.counts * ownGain * p.ownScores[place]
}

// AddBonuses turns the products of a shortlist into whole scores.
func (p *Profile) AddBonuses(l *Shortlist) {
	next := 0 // the first own item that the shortlist has not passed
	for place, item := range l.Items {
		if place > 0 && item < l.Items[place-1] {
			next = 0 // a caller's own list may be in any order
		}
		for next < len(p.own) && p.own[next] < item {
			next++
		}
		bonus := p.relatedBonus(item)
		if next < len(p.own) && p.own[next] == item {
			bonus += p.ownBonus(next)
		}
		l.Products[place] += bonus
	}
}
