package scoring

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
)

// The action types of newShopWithReturns.
const (
	buyType = iota
	viewType
	returnType
	complaintType
)

// In newShopWithReturns, users buy what they view, and never what they have returned. Only three
// users complain.
func newShopWithReturns() shop {
	s := newShop()
	s.users = 200
	s.moreTypes = 2
	s.edit = func(user int, q *dataset.Sequence) {
		q.Action[1] = returnType
		for i := 2; i < len(q.Item); i++ {
			if q.Item[i] == q.Item[1] {
				q.Item[i] ^= 1
			}
			if q.Action[i-1] == viewType {
				q.Item[i] = q.Item[i-1]
			}
		}
		if user < 3 {
			q.Action[2] = complaintType
		}
	}
	return s
}

// appendAction returns a history as of a score, with one more action at that time.
func appendAction(l *Learned, q dataset.Sequence, item, action int32) dataset.Sequence {
	q = q.Slice(0, q.Past(l.AtMS+1))
	q.Item = append(q.Item, item)
	q.Action = append(q.Action, action)
	q.TimeMS = append(q.TimeMS, l.AtMS)
	return q
}

func TestEachTypeHasItsOwnEffect(t *testing.T) {
	d := newShopWithReturns().open(t)
	l := fitWithNoise(t, d, &fit{threads: 2, rate: learningRate})
	for user := range d.Meta().HeldoutUsers {
		q := d.User(user)
		before := scoreByCounts(l, q)
		item := int32(user%4*10 + 5)
		after := func(action int32) []float64 { return scoreByCounts(l, appendAction(l, q, item, action)) }
		if item == q.Item[1] {
			continue
		}
		if change := after(returnType)[item] - before[item]; change > -1 {
			t.Errorf("user %d: a return changes the item's score by %g; want a clear fall", user, change)
		}
		if change := after(viewType)[item] - before[item]; change < 1 {
			t.Errorf("user %d: a view changes the item's score by %g; want a clear rise", user, change)
		}
		if !slices.Equal(after(complaintType), before) {
			t.Errorf("user %d: a type that occurs three times has an effect", user)
		}
	}
}

func TestAnyNumberOfTypesGivesAScore(t *testing.T) {
	for types, slots := range map[int]int{1: 0, 200: mostSlots} {
		random := rand.New(rand.NewPCG(1, 2))
		s := newShop()
		s.users = 300
		s.moreTypes = max(0, types-2)
		s.edit = func(_ int, q *dataset.Sequence) {
			for i := range q.Action {
				q.Action[i] = int32(i % 2 * random.IntN(1+random.IntN(types)))
			}
		}
		d := s.open(t)
		l := fitWithNoise(t, d, &fit{threads: 2, rate: learningRate})
		if l.Types.countSlots() != slots || len(l.Notes) > 0 {
			t.Errorf("%d types: %d slots and the notes %q; want %d, and none", types, l.Types.countSlots(), l.Notes, slots)
		}
		for user := range 20 {
			scores := scoreByCounts(l, d.User(user))
			if best := slices.Index(scores, slices.Max(scores)); best < 0 || best/10 != user%4 {
				t.Errorf("%d types: user %d gets item %d, which is of another group", types, user, best)
			}
		}
	}
}

func TestRobotCountsAsOneUser(t *testing.T) {
	const item = 40
	s := newShop()
	s.items++
	s.edit = func(user int, q *dataset.Sequence) {
		for i := 0; user == 0 && i < 1000; i++ {
			q.Item = append(q.Item, item)
			q.Action = append(q.Action, int32(i%2))
			q.TimeMS = append(q.TimeMS, startMS+60*dayMS+int64(i))
		}
	}
	d := s.open(t)
	lastMS := d.Meta().LastMS
	c := newItemCounts(d, chooseTypes(d, lastMS), 4)
	c.advance(lastMS - 500)
	c.advance(lastMS)
	features := c.appendFeatures(nil, item)
	popular := float32(CountPopular(d, lastMS)[item])
	for k, x := range slices.Concat(features[:scales], c.appendSlotFeatures(nil, item), []float32{features[itemOthers], popular}) {
		if math.Abs(float64(x)-math.Ln2) > 1e-4 {
			t.Errorf("count %d is %g; want log(1 + 1)", k, x)
		}
	}
	if c.sums[item][itemRepeats] != mostRepeats {
		t.Errorf("%g repeats; want %d", c.sums[item][itemRepeats], mostRepeats)
	}
}

func TestBusyClientWithAWrongClockChangesNoCount(t *testing.T) {
	s := newShop()
	s.cut = 1000
	clean := s.open(t)
	s.edit = func(user int, q *dataset.Sequence) {
		for i := 0; user == 0 && i < 200; i++ {
			q.Item = append(q.Item, 9)
			q.Action = append(q.Action, buyType)
			q.TimeMS = append(q.TimeMS, startMS+80*dayMS+int64(i)*hourMS)
		}
	}
	d := s.open(t)
	if findEnd(d) != findEnd(clean) || !slices.Equal(CountPopular(d, d.Meta().LastMS), CountPopular(clean, d.Meta().LastMS)) {
		t.Errorf("the fit ends at %d; want %d, and the same popularity as without the client", findEnd(d), findEnd(clean))
	}
}

// No example of the fit has such an action, because no positive follows it.
func TestActionAfterWhichUsersLeaveLowersItsItem(t *testing.T) {
	const dislike = 2
	s := newShop()
	s.cut = s.days
	s.moreTypes = 1
	s.edit = func(_ int, q *dataset.Sequence) { q.Action[len(q.Action)-1] = dislike }
	d := s.open(t)
	l := fitWithNoise(t, d, &fit{threads: 2, rate: learningRate})
	q := d.User(0)
	const item = 15 // of a different group of users
	if change := scoreByCounts(l, appendAction(l, q, item, dislike))[item] - scoreByCounts(l, q)[item]; change > -1 {
		t.Errorf("a dislike changes the item's score by %g; expected a clear fall", change)
	}
}

// A shop that has just begun to log a type, such as "wish", must not have it count as a dislike.
func TestRareActionIsNoDeadEnd(t *testing.T) {
	const wish = 2
	s := newShop()
	s.cut = s.days
	s.moreTypes = 1
	s.edit = func(user int, q *dataset.Sequence) {
		if user == 1 {
			q.Action[len(q.Action)-1] = wish
		}
	}
	d := s.open(t)
	l := fitWithNoise(t, d, &fit{threads: 2, rate: learningRate})
	q := d.User(0)
	const item = 15
	if change := scoreByCounts(l, appendAction(l, q, item, wish))[item] - scoreByCounts(l, q)[item]; change <= -1 {
		t.Errorf("a wish changes the item's score by %g; expected no clear fall", change)
	}
}
