package scoring

import (
	"math/rand/v2"
	"slices"
	"sort"
)

const (
	groupUsers   = 20
	mostTargets  = 32 // of an example
	ownNegatives = 48 // about so many items of a history are negatives
)

// group has the examples of some users at one moment. They share a pool of negatives.
type group struct {
	inputs
	itemIDs  []int32   // by row of items; the pool comes first
	examples []example // by row of users
}

// example has a user's targets and negatives. Those that are new to the user come first.
type example struct {
	candidates []candidate
	fresh      int
}

type candidate struct {
	item, own int32 // rows of the inputs; own is -1 for an item that is new to the user
	related   [2]float32
	weight    float32 // of a negative: the inverse of its chance to be drawn; 0 for a target
}

func (c candidate) isTarget() bool { return c.weight == 0 }

// listOf returns the candidates of a kind of list, or nil if it has no target.
func (e *example) listOf(list int) []candidate {
	switch {
	case list == allItems:
		return e.candidates
	case e.fresh > 0 && e.candidates[0].isTarget():
		return e.candidates[:e.fresh]
	}
	return nil
}

// groupBuilder draws a group at the present moment of a timeline.
type groupBuilder struct {
	*timeline
	*group
	random  *rand.Rand
	rows    map[int32]int32 // by item
	weights []float32       // of the pool
	// memory for the two parts of an example
	fresh, repeated []candidate
}

func (t *timeline) newGroupBuilder(random *rand.Rand) *groupBuilder {
	return &groupBuilder{timeline: t, group: &group{}, random: random, rows: map[int32]int32{}}
}

func (t *timeline) drawGroup(users []int32, negatives int, random *rand.Rand) *group {
	b := t.newGroupBuilder(random)
	b.drawPool(negatives)
	for _, u := range users {
		b.addExample(int(u))
	}
	return b.group
}

// drawPool samples systematically, so an item whose chance exceeds the stride is always drawn.
func (b *groupBuilder) drawPool(size int) {
	total := b.chances[len(b.chances)-1]
	stride, offset := total/float64(size), 1-b.random.Float64()
	for i := range size {
		item := sort.SearchFloat64s(b.chances, min(total, (float64(i)+offset)*stride)) - 1
		if int(b.findRow(int32(item))) == len(b.weights) {
			b.weights = append(b.weights, float32(max(1, stride/(b.chances[item+1]-b.chances[item]))))
		}
	}
}

// findRow adds an item to the inputs unless they have it.
func (b *groupBuilder) findRow(item int32) int32 {
	row, found := b.rows[item]
	if !found {
		row = int32(len(b.itemIDs))
		b.rows[item], b.itemIDs, b.items = row, append(b.itemIDs, item), b.counts.appendFeatures(b.items, item)
		b.itemSlots = b.counts.appendSlotFeatures(b.itemSlots, item)
	}
	return row
}

func (b *groupBuilder) addExample(user int) {
	q := b.data.User(user)
	u := &b.user
	u.count(&q, b.positive, b.counts.types, b.counts.atMS)
	targets := b.appendTargets(nil, &q, b.counts.atMS)
	related := b.relations.relate(u)
	fresh, own := b.fresh[:0], b.repeated[:0]
	add := func(item int32, weight float32) {
		c := candidate{item: b.findRow(item), own: -1, related: related.featuresOf(item), weight: weight}
		if row, had := u.row[item]; had {
			c.own = int32(len(b.pairs))
			b.addPair(u, row, int32(len(b.examples)), c.item)
			own = append(own, c)
		} else {
			fresh = append(fresh, c)
		}
	}
	for _, item := range takeEvenly(targets, min(len(targets), mostTargets)) {
		add(item, 0)
	}
	slices.Sort(targets)
	addNegative := func(item int32, weight float32) {
		if _, isTarget := slices.BinarySearch(targets, item); !isTarget {
			add(item, weight)
		}
	}
	for row, weight := range b.weights {
		if _, had := u.row[b.itemIDs[row]]; !had {
			addNegative(b.itemIDs[row], weight)
		}
	}
	for row, chance := range chancesOfOwn(u) {
		if !b.leaveOut && b.random.Float64() < chance {
			addNegative(u.items[row], float32(1/chance))
		}
	}
	b.users = appendLogs(b.users, u.total[:]...)
	b.examples = append(b.examples, example{slices.Concat(fresh, own), len(fresh)})
	b.fresh, b.repeated = fresh, own
}

// chancesOfOwn returns the chance of each item of a history to be a negative. Frequent and recent
// items score high, so they matter most.
func chancesOfOwn(u *userCounts) []float64 {
	chances, sum := make([]float64, len(u.own)), 0.0
	for row := range u.own {
		chances[row] = log1p(u.own[row][scales-3]) + log1p(u.own[row][scales-2]) + .1
		sum += chances[row]
	}
	for row := range chances {
		chances[row] = min(1, ownNegatives*chances[row]/sum)
	}
	return chances
}
