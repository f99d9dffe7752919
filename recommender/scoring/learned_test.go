package scoring

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

const startMS = 1_700_000_000_000

// shop describes a log of 20 actions a user, with a window of a week.
type shop struct {
	users, items       int
	days, cut, holdout float64
	choose             func(random *rand.Rand, user, action int) int
	edit               func(user int, q *dataset.Sequence) // may be nil
	moreTypes          int                                 // that are not positive
	listing            dataset.Listing
	hasGrown           bool
	imported           *dataset.Imported
}

func newShop() shop {
	return shop{users: 60, items: 40, days: 60, cut: 50, holdout: .5, choose: func(random *rand.Rand, user, _ int) int {
		return user%4*10 + int(10*random.Float64()*random.Float64())
	}}
}

func (s shop) until(ms int64) shop {
	s.edit = func(_ int, q *dataset.Sequence) { *q = q.Slice(0, q.Past(ms+1)) }
	return s
}

func (s shop) open(t *testing.T) *dataset.Dataset {
	t.Helper()
	dir, random := t.TempDir(), rand.New(rand.NewPCG(1, 2))
	meta := dataset.Meta{
		Name: "shop", CutMS: startMS + int64(s.cut*dayMS), EvalDays: 7, Holdout: s.holdout,
		Types: []string{"buy", "view"}, Positive: positive, Source: []string{"shop"},
	}
	for i := range s.moreTypes {
		meta.Types = append(meta.Types, fmt.Sprint("x", i))
		meta.Positive = append(slices.Clip(meta.Positive), false)
	}
	var users []dataset.Sequence
	var lastMS int64
	var ids []string
	for user := range s.users {
		ids = append(ids, fmt.Sprint(user))
	}
	slices.SortFunc(ids, meta.CompareUsers)
	for user, id := range ids {
		q := dataset.Sequence{ID: id}
		for i := range 20 {
			q.Item, q.Action = append(q.Item, int32(s.choose(random, user, i))), append(q.Action, int32(i%5/4))
			q.TimeMS = append(q.TimeMS, startMS+int64((float64(i)+random.Float64())/20*s.days*dayMS))
		}
		if s.edit != nil {
			s.edit(user, &q)
		}
		users, lastMS = append(users, q), max(lastMS, slices.Max(q.TimeMS))
	}
	meta.CutMS = min(meta.CutMS, lastMS)
	if s.hasGrown {
		meta.Origin = "import"
		meta.Fitted = 1
	}
	w, err := dataset.NewWriter(dir, meta)
	noError(t, err)
	for item := range s.items {
		noError(t, w.Item(fmt.Sprint(item), "", ""))
	}
	for _, q := range users {
		noError(t, w.User(q))
	}
	noError(t, w.Vectors(dataset.Vectors{Rows: s.items, Cols: 1, Data: slices.Repeat([]float32{1}, s.items)}, "ones"))
	noError(t, w.Listing(s.listing))
	noError(t, w.Record(dataset.ImportedName, s.imported))
	_, err = w.Close(t.Context())
	noError(t, err)
	d, err := dataset.OpenAll(t.Context(), dataset.Dir(dir), t.TempDir())
	noError(t, err)
	t.Cleanup(func() { noError(t, d.Close()) })
	return d
}

// fitWithNoise fits the whole score, with towers that know nothing.
func fitWithNoise(t *testing.T, d *dataset.Dataset, f *fit) *Learned {
	t.Helper()
	n, err := f.run(t.Context(), d)
	noError(t, err)
	l, err := NewLearned(d, n, d.Meta().CutMS)
	noError(t, err)
	random := rand.New(rand.NewPCG(3, 4))
	embed := func(users []int32, _ int64) ([]float32, error) { return drawVectors(random, len(users), 8), nil }
	weights, err := WeighTowers(t.Context(), d, n, Towers{8, drawVectors(random, d.Meta().Items, 8), embed})
	noError(t, err)
	return l.WithTowers(weights)
}

// scoreAll scores each item without a search.
func scoreAll(p *Profile, user, items []float32) (scores []float64) {
	wide := p.Widen(user)
	for item := range slices.Chunk(p.learned.widenItems(items, len(user)), len(wide)) {
		scores = append(scores, float64(DotProduct(wide, item))+p.Bonus(int32(len(scores))))
	}
	return scores
}

func scoreByCounts(l *Learned, q dataset.Sequence) []float64 {
	q = q.Slice(0, q.Past(l.AtMS+1))
	return scoreAll(l.WithTowers(TowerWeights{}).Profile(&q, false), []float32{0}, make([]float32, len(l.popular)))
}

func TestItemFeaturesFollowTheirDefinition(t *testing.T) {
	d := newShop().open(t)
	c := newItemCounts(d, nil, 4)
	for _, day := range []int64{10, 11, 11, 37} {
		c.advance(startMS + day*dayMS)
	}
	want := make([][itemFeatures]float64, d.Meta().Items)
	for u := range d.Users() {
		q := d.User(u)
		for i, item := range q.Item[:q.Past(c.atMS+1)] {
			hours, isPositive := float64(c.atMS-q.TimeMS[i])/hourMS, float64(1-q.Action[i])
			isNewest := 1.0 // of the user's actions of this type on the item
			for later := i + 1; later < q.Past(c.atMS+1); later++ {
				if q.Item[later] == item && q.Action[later] == q.Action[i] {
					isNewest = 0
				}
			}
			for k, halfLife := range []float64{1, 4, 16, 64, 256, 1024, 4096, math.Inf(1)} {
				want[item][k] += isNewest * isPositive * math.Pow(.5, hours/halfLife)
			}
			if slices.Contains(q.Item[:i], item) {
				want[item][itemRepeats] += isPositive
			}
			want[item][itemOthers] += isNewest * (1 - isPositive)
			want[item][itemAge] = max(want[item][itemAge], hours)
		}
	}
	for item := range want {
		want[item][itemAge] = cmp.Or(want[item][itemAge], maxAgeHours)
		for k, got := range c.appendFeatures(nil, int32(item)) {
			if math.Abs(float64(got)-math.Log1p(want[item][k])) > 1e-6 {
				t.Errorf("item %d, feature %d: %g, want log(1 + %g)", item, k, got, want[item][k])
			}
		}
	}
}

func TestLaterActionsChangeNoFeature(t *testing.T) {
	whole := newShop().open(t)
	types := chooseTypes(whole, findEnd(whole))
	moments := newTimeline(whole, types).moments
	for _, moment := range []int{0, 23, 24, 40, 47} {
		describe := func(d *dataset.Dataset) []any {
			line := newTimeline(d, types)
			line.counts = newItemCounts(d, types, 4)
			line.moments, line.scale = moments, 4
			noError(t, line.advance(moment))
			all := []any{line.chances, line.counts.bySlot, Debuts{Items: 2, Share: .1}.listChances(line.counts, moments[moment])}
			for item := range int32(d.Meta().Items) {
				all = append(all, line.counts.appendFeatures(nil, item))
			}
			for user := range d.Users() {
				q := d.User(user)
				u := new(userCounts)
				u.count(&q, positive, types, moments[moment])
				all = append(all, u, line.relations.relate(u))
			}
			return all
		}
		if !reflect.DeepEqual(describe(whole), describe(newShop().until(moments[moment]).open(t))) {
			t.Errorf("the features of moment %d depend on later actions", moment)
		}
	}
}

func TestFitDependsNeitherOnThreadsNorOnTheFuture(t *testing.T) {
	s := newShop()
	want := fitWithNoise(t, s.open(t), &fit{threads: 1, rate: learningRate})
	if len(want.Notes) > 0 || want.All >= defaultWeight {
		t.Fatalf("%+v: want no fallback, and less than the default weight for noise", want.Summary)
	}
	if !reflect.DeepEqual(fitWithNoise(t, s.open(t), &fit{threads: 7, rate: learningRate}), want) {
		t.Error("7 threads give another score than 1")
	}
	s.edit = func(_ int, q *dataset.Sequence) { clear(q.Item[q.Past(want.AtMS+1):]) }
	if !reflect.DeepEqual(fitWithNoise(t, s.open(t), &fit{threads: 2, rate: learningRate}), want) {
		t.Error("other actions after the cut give another score")
	}
}

func TestUsersGetItemsThatOnlyTheyReturnTo(t *testing.T) {
	s := newShop()
	s.items, s.choose = 4*s.users, func(random *rand.Rand, user, _ int) int { return 4*user + random.IntN(2) }
	d := s.open(t)
	l := fitWithNoise(t, d, &fit{threads: 2, rate: learningRate})
	for user := range d.Meta().HeldoutUsers {
		scores := scoreByCounts(l, d.User(user))
		if own := slices.Min(scores[4*user:][:2]); own <= slices.Max(slices.Delete(scores, 4*user, 4*user+2)) {
			t.Errorf("held-out user %d gets another item before one of their own two", user)
		}
	}
}

func TestFallbacks(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*shop, *fit)
		note   string
	}{
		"one day":           {func(s *shop, _ *fit) { s.days, s.cut = 1, 1 }, "falls back to predicting the next"},
		"no held-out users": {func(s *shop, _ *fit) { s.holdout = 0 }, "falls back to the default of 2"},
		"equal times": {func(s *shop, _ *fit) {
			s.days, s.cut, s.edit = 0, 0, func(_ int, q *dataset.Sequence) { slices.Sort(q.Item); clear(q.Action) }
		}, "fixed weights"},
		"sessions": {func(s *shop, _ *fit) {
			s.edit = func(user int, q *dataset.Sequence) {
				for i := range q.TimeMS {
					q.TimeMS[i] = startMS + int64(user)*dayMS/2 + int64(i)*1000
				}
			}
		}, "leave within 16s of these actions; if they are sessions"},
		"no repeats": {func(s *shop, _ *fit) {
			s.choose = func(_ *rand.Rand, user, action int) int { return (user + action) % 40 }
		}, "history last"},
		"rising loss": {func(_ *shop, f *fit) { f.rate = 300 }, "the fit diverged"},
		"overflow":    {func(_ *shop, f *fit) { f.rate = 1e30 }, "the fit diverged"},
	} {
		t.Run(name, func(t *testing.T) {
			s, f := newShop(), &fit{threads: 2, rate: learningRate}
			c.change(&s, f)
			d := s.open(t)
			l := fitWithNoise(t, d, f)
			if !strings.Contains(strings.Join(l.Notes, "\n"), c.note) || !isFinite(l.All+l.NewOnly) {
				t.Errorf("%+v: want finite weights, and the note %q", l.Summary, c.note)
			}
			scores := scoreByCounts(l, d.User(0))
			if slices.ContainsFunc(append(scoreByCounts(l, dataset.Sequence{}), scores...), func(x float64) bool { return !isFinite(x) }) {
				t.Fatal("a score is not finite")
			}
			if best := slices.Index(scores, slices.Max(scores)); (best < 10) == l.LeaveOut {
				t.Errorf("the best item is %d; want one of the user's first ten unless nobody repeats", best)
			}
		})
	}
}

func TestStrayTimestampsDecideNoWindow(t *testing.T) {
	s := newShop()
	s.users, s.cut = 200, 1000
	clean := s.open(t)
	s.edit = func(user int, q *dataset.Sequence) {
		if user == 150 {
			q.TimeMS[0], q.TimeMS[19] = 0, startMS+1000*dayMS
		}
	}
	d := s.open(t)
	l, err := NewLearned(d, newFixedNetwork(4, nil), d.Meta().LastMS)
	noError(t, err)
	c, err := NewCatalogue(d, d.Meta().LastMS)
	noError(t, err)
	if l.AtMS != clean.Meta().LastMS || slices.Max(c.Trends) < 2 || !slices.Equal(newTimeline(d, nil).moments, newTimeline(clean, nil).moments) {
		t.Errorf("counts as of %d, trends up to %g; want those of the clean log, and its moments", l.AtMS, slices.Max(c.Trends))
	}
}

func TestLearnedSearchFindsTheBestItems(t *testing.T) {
	slowtest.Mark(t)
	const dim, count, users = 8, 10, 40
	s, random := newShop(), rand.New(rand.NewPCG(5, 6))
	s.users, s.items, s.choose = 200, 6000, func(random *rand.Rand, _, _ int) int { return random.IntN(5000) }
	d, items := s.open(t), drawVectors(random, s.items, dim)
	counts, err := NewLearned(d, newRandomNetwork(4, chooseTypes(d, findEnd(d)), random), d.Meta().LastMS)
	noError(t, err)
	dev, err := cpu.Open(cpu.Options{})
	noError(t, err)
	defer dev.Close()
	for _, weight := range []float64{0, 2, 32} {
		l := counts.WithTowers(TowerWeights{All: weight, NewOnly: weight / 2})
		search, err := NewSearch(t.Context(), SearchOptions{Device: dev, Embeddings: items, Dim: dim, Learned: l, Index: true})
		noError(t, err)
		x, err := search.NewSearcher()
		noError(t, err)
		var missed [2]int // in all lists, and in a quarter
		for u := range users {
			q, user := d.User(u), drawVectors(random, 1, dim)
			p := l.Profile(&q, u%2 == 0)
			query := Query{User: p.Widen(user), Count: count, Own: q.Item, Profile: p}
			approximate := query
			approximate.Lists = search.Lists() / 4
			found, err := x.Find([]Query{query, approximate})
			noError(t, err)
			for _, score := range slices.Sorted(slices.Values(scoreAll(p, user, items)))[s.items-count:] {
				for j, list := range found {
					if !slices.Contains(list.Products, score) {
						missed[j]++
					}
				}
			}
		}
		if search.Lists() == 0 || missed[0] > 0 || missed[1] > users*count/100 {
			t.Errorf("weight %g, %d lists: the exact and the approximate search miss %v; want none, and 1 %%", weight, search.Lists(), missed)
		}
		noError(t, x.Close())
		search.Close()
	}
}

func TestLearnedFile(t *testing.T) {
	d, random := newShop().open(t), rand.New(rand.NewPCG(7, 8))
	l := fitWithNoise(t, d, &fit{threads: 2, rate: learningRate})
	var file bytes.Buffer
	noError(t, l.WriteTensors(&file))
	read, err := ReadLearned(bytes.NewReader(file.Bytes()), l.Summary, 40)
	noError(t, err)
	if !slices.Equal(scoreByCounts(read, d.User(0)), scoreByCounts(l, d.User(0))) {
		t.Error("the file gives other scores")
	}
	if _, err := ReadLearned(bytes.NewReader(file.Bytes()), l.Summary, 41); err == nil {
		t.Error("the file fits another catalogue")
	}
	for range 300 {
		damaged := slices.Clone(file.Bytes())
		damaged[random.IntN(2000)] = byte(random.Uint32())
		if read, err := ReadLearned(bytes.NewReader(damaged), l.Summary, 40); err == nil && len(scoreByCounts(read, d.User(0))) != 40 {
			t.Fatal("a damaged file is accepted, and lacks scores")
		}
	}
}
