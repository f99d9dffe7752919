package scoring

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
)

// Four groups of users each have 30 lasting items, and each week a release that takes a third of
// their actions. The catalogue ends with 100,000 dead items and next week's releases.
func TestReleasesAreShownAndDeadItemsAreNot(t *testing.T) {
	const groups, lasting, weeks, dead = 4, 120, 9, 100_000
	const firstDead = lasting + groups*weeks
	const firstRelease = firstDead + dead
	entries := slices.Repeat([]int64{startMS + 59*dayMS}, groups)
	for name, enteredMS := range map[string][]int64{
		"dead items of the import": entries,
		"dead items of yesterday":  append(slices.Repeat([]int64{startMS + 58*dayMS}, dead), entries...),
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop()
			s.users = 200
			s.cut = 60
			s.items = firstRelease + groups
			s.listing.EnteredMS = enteredMS
			s.choose = func(random *rand.Rand, user, _ int) int { return groups*random.IntN(lasting/groups) + user%groups }
			s.edit = func(user int, q *dataset.Sequence) {
				for i := user % 3; i < len(q.Item); i += 3 {
					week := int((q.TimeMS[i] - startMS) / (7 * dayMS))
					q.Item[i] = int32(lasting + groups*week + user%groups)
				}
			}
			d := s.open(t)
			towers := newGroupTowers(s.items, groups)
			n, err := FitNetwork(t.Context(), d, 2)
			noError(t, err)
			l, err := NewLearned(d, n, d.Meta().LastMS)
			noError(t, err)
			weights, err := WeighTowers(t.Context(), d, n, towers)
			noError(t, err)

			for user := range 2 * groups {
				q := d.User(user)
				profile := l.WithTowers(weights).Profile(&q, user < groups)
				scores := scoreAll(profile, towers.Items[user*groups:][:groups], towers.Items)
				tenth := slices.Sorted(slices.Values(scores[:firstDead]))[firstDead-10]
				if !(slices.Max(scores[firstDead:firstRelease]) < tenth) {
					t.Errorf("user %d is shown a dead item", user)
				}
				for group, score := range scores[firstRelease:] {
					if isShown := score > tenth; isShown != (group == user%groups) {
						t.Errorf("user %d is shown the release of group %d: %t", user, group, isShown)
					}
				}
			}
		})
	}
}

// newGroupTowers returns towers that know the groups of users and items: their numbers mod groups.
func newGroupTowers(items, groups int) Towers {
	vectors := make([]float32, items*groups)
	for item := range items {
		vectors[item*groups+item%groups] = 1
	}
	embed := func(users []int32, _ int64) (all []float32, _ error) {
		for _, user := range users {
			all = append(all, vectors[int(user)%groups*groups:][:groups]...)
		}
		return all, nil
	}
	return Towers{Dim: groups, Items: vectors, EmbedUsers: embed}
}

func TestOnlyListedItemsHaveAChance(t *testing.T) {
	const waiting, fresh, retired, future = 40, 41, 42, 43
	const nowMS = startMS + 50*dayMS
	s := newShop()
	s.items = future + 1
	s.listing = dataset.Listing{EnteredMS: []int64{startMS, nowMS, nowMS, nowMS + 1}, RetiredMS: map[int32]int64{retired: nowMS}}
	c := newItemCounts(s.open(t), nil, 4)
	c.advance(nowMS)
	got := Debuts{Items: 1, Share: .125}.listChances(c, nowMS)
	if got[0] != 0 || got[fresh] != .125 || got[waiting] > .125/30 || max(got[retired], got[future]) > unlistedChance {
		t.Errorf("the chances are %v; want the whole share for item %d, little for %d, and none for others", got, fresh, waiting)
	}
}

func TestOnlyRecentEntriesAreNew(t *testing.T) {
	const item = 40
	day := func(n int64) int64 { return startMS + n*dayMS }
	used := &dataset.Imported{EndMS: day(50)}
	used.Used.Add(item)
	for name, c := range map[string]struct {
		imported *dataset.Imported
		entered  []int64
		today    int64
		isNew    bool
	}{
		"imported lately":          {&dataset.Imported{EndMS: day(37)}, nil, 50, true},
		"imported long ago":        {&dataset.Imported{EndMS: day(35)}, nil, 50, false},
		"its actions were dropped": {used, nil, 50, false},
		"no record":                {nil, nil, 50, false},
		"added lately":             {nil, []int64{day(37)}, 50, true},
		"added long ago":           {nil, []int64{day(35)}, 50, false},
		"before the oldest action": {nil, []int64{day(-1)}, 5, false},
	} {
		s := newShop()
		s.items = item + 1
		s.hasGrown = true
		s.imported = c.imported
		s.listing.EnteredMS = c.entered
		counts := newItemCounts(s.open(t), nil, 4)
		counts.advance(day(c.today))
		chance := Debuts{Items: 1, Share: .125}.listChances(counts, day(c.today))[item]
		if (chance > unlistedChance) != c.isNew {
			t.Errorf("%s: the chance is %g; expected a new item: %t", name, chance, c.isNew)
		}
	}
}
