package ranking

import (
	"encoding/binary"
	"encoding/json"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/paired"
)

// randomImpressions returns impressions of users with chunks of 1 to 7, and scores with many ties.
func randomImpressions(rng *rand.Rand) (*Impressions, []float32) {
	p := &Impressions{Meta: dataset.Ranking{Labels: []string{"click", "like"}}}
	var scores []float32
	for user := range 30 {
		for chunk := range 1 + rng.IntN(4) {
			for range 1 + rng.IntN(7) {
				p.User, p.Chunk, p.Labels = append(p.User, int32(user)), append(p.Chunk, int64(10*user+chunk)), append(p.Labels, int32(rng.IntN(4)))
				scores = append(scores, float32(rng.IntN(4)), float32(rng.IntN(4)))
			}
		}
	}
	return p, scores
}

// TestHits compares HIT@3 with the mean over many random orders of equal scores.
func TestHits(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	p, all := randomImpressions(rng)
	scores := (&Scores{Logits: all}).of(1, 2)
	got := p.measureOrder(1, scores).hitsAt3.means
	const draws = 4000
	byUser := map[int32]float64{}
	for u := range int32(30) {
		chunks := map[int64][]int{}
		for i := range p.User {
			if p.User[i] == u {
				chunks[p.Chunk[i]] = append(chunks[p.Chunk[i]], i)
			}
		}
		sum, n := 0.0, 0
		for _, c := range chunks {
			positive := 0
			for _, i := range c {
				positive += int(p.Labels[i] >> 1)
			}
			if len(c) < 4 || positive == 0 || positive == len(c) {
				continue
			}
			n++
			for range draws {
				rng.Shuffle(len(c), func(a, b int) { c[a], c[b] = c[b], c[a] })
				left := append([]int(nil), c...)
				for range 3 { // the first of the best
					best := 0
					for k, i := range left {
						if scores[i] > scores[left[best]] {
							best = k
						}
					}
					sum += float64(p.Labels[left[best]]>>1) / draws
					left = append(left[:best], left[best+1:]...)
				}
			}
		}
		if n > 0 {
			byUser[u] = sum / float64(n)
		}
	}
	if len(got) != len(byUser) || len(byUser) < 10 {
		t.Fatalf("%d users with a usable chunk, want %d", len(got), len(byUser))
	}
	for k, u := range slices.Sorted(maps.Keys(byUser)) {
		if math.Abs(got[k]-byUser[u]) > .05 {
			t.Errorf("user %d: %.3f hits, want %.3f", u, got[k], byUser[u])
		}
	}
	if random, best := p.measureLimits(1); !(random.hitsAt3.average() < best.hitsAt3.average() && best.hitsAt3.average() <= 3) {
		t.Errorf("random %+v, best %+v", random, best)
	}
}

// The judge lists all orders of a page that its scores allow.
func TestOrderOfRandomPages(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		n := 3 + rng.IntN(4)
		p := &Impressions{User: make([]int32, n), Chunk: make([]int64, n), K: 2}
		scores := make([]float32, n)
		for i := range scores {
			scores[i] = float32(rng.IntN(3))
		}
		p.Labels = append([]int32{0, 1}, make([]int32, n-2)...)
		for i := 2; i < n; i++ {
			p.Labels[i] = int32(rng.IntN(2))
		}
		var orders, pairs, gain, hits float64
		var visit func(first []int)
		visit = func(first []int) {
			for i := range n {
				if !slices.Contains(first, i) && (len(first) == 0 || scores[i] <= scores[first[len(first)-1]]) {
					visit(append(slices.Clip(first), i))
				}
			}
			if len(first) < n {
				return
			}
			orders++
			for place, i := range first {
				has := float64(p.Labels[i])
				gain += has / math.Log2(float64(place+2))
				hits += has * float64(min(max(p.K-place, 0), 1))
				for _, below := range first[place:] {
					pairs += has * float64(1-p.Labels[below])
				}
			}
		}
		visit(nil)
		var positives, bestGain float64
		for _, label := range p.Labels {
			if label == 1 {
				positives++
				bestGain += 1 / math.Log2(positives+1)
			}
		}
		o := p.measureOrder(0, scores)
		got := []float64{o.auc.average(), o.ndcg.average(), o.hitsAtK.average()}
		want := []float64{pairs / orders / (positives * (float64(n) - positives)), gain / orders / bestGain, hits / orders}
		if !slices.EqualFunc(got, want, func(a, b float64) bool { return math.Abs(a-b) < 1e-9 }) {
			t.Fatalf("labels %v, scores %v: page AUC, NDCG and HIT@2 are %v, want %v", p.Labels, scores, got, want)
		}
	}
}

func TestCompareLosses(t *testing.T) {
	p, random := randomImpressions(rand.New(rand.NewPCG(5, 6)))
	bad, constant := &Scores{Logits: random}, &Scores{Logits: make([]float32, len(random))}
	worse, better, same := p.CompareLosses(bad, constant, skipsNone), p.CompareLosses(constant, bad, skipsNone), p.CompareLosses(bad, bad, skipsNone)
	if worse.Verdict != paired.Worse || better.Verdict != paired.Better || same.Verdict != paired.Unclear || math.Abs(worse.Old-2*math.Ln2) > 1e-9 {
		t.Errorf("worse %+v, better %+v, the same %+v", *worse, *better, *same)
	}
}

// TestAUC compares the area with its definition: the probability that an impression with the label
// has a higher score than one without.
func TestAUC(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	p, all := randomImpressions(rng)
	scores := (&Scores{Logits: all}).of(0, 2)
	weights := make([]float64, 30)
	for u := range weights {
		weights[u] = float64(rng.IntN(3))
	}
	for name, weight := range map[string][]float64{"all": nil, "weighted": weights} {
		of := func(i int) float64 {
			if weight == nil {
				return 1
			}
			return weight[p.User[i]]
		}
		var above, pairs float64
		for i := range scores {
			for k := range scores {
				if p.Labels[i]&1 == 1 && p.Labels[k]&1 == 0 {
					w := of(i) * of(k)
					pairs += w
					if scores[i] > scores[k] {
						above += w
					} else if scores[i] == scores[k] {
						above += w / 2
					}
				}
			}
		}
		if got := p.newAUC(0, scores).weighted(weight); math.Abs(got-above/pairs) > 1e-12 {
			t.Errorf("%s: AUC %v, want %v", name, got, above/pairs)
		}
	}
}

// TestCompare: a ranker that knows the labels is better than a random one, and as good as itself.
func TestCompare(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 6))
	p, random := randomImpressions(rng)
	perfect := make([]float32, len(random))
	for i := range p.Labels {
		perfect[2*i], perfect[2*i+1] = float32(p.Labels[i]&1), float32(p.Labels[i]>>1)
	}
	r := p.Compare("made up", Ranker{Name: "random", Seeds: []*Scores{{Logits: random}}, Plain: true},
		Ranker{Name: "perfect", Seeds: []*Scores{{Logits: perfect}, {Logits: perfect}}}, Ranker{Name: "again", Seeds: []*Scores{{Logits: random}}})
	for _, l := range r.Labels {
		best, same := l.Rankers[1], l.Rankers[2]
		if best.Hits != l.Best || best.AUC != 1 || best.HitsSD != 0 || best.LiftInterval[0] <= 0 || best.AUCInterval[0] <= 0 {
			t.Errorf("%s: perfect ranker %+v, best possible %g", l.Label, best, l.Best)
		}
		if same.Lift != 0 || same.LiftInterval != [2]float64{} || same.AUCGain != 0 {
			t.Errorf("%s: a ranker against itself %+v", l.Label, same)
		}
	}
	var b strings.Builder
	if err := r.Print(&b); err != nil || !strings.Contains(b.String(), "lift over random") {
		t.Errorf("%v\n%s", err, b.String())
	}
}

// TestCompareWithoutPositives: no impression has the second label, and the report is still valid
// JSON.
func TestCompareWithoutPositives(t *testing.T) {
	p, scores := randomImpressions(rand.New(rand.NewPCG(7, 8)))
	for i := range p.Labels {
		p.Labels[i] &= 1
	}
	r := Ranker{Name: "random", Seeds: []*Scores{{Logits: scores}}}
	report := p.Compare("made up", r, r)
	if _, err := json.Marshal(report); err != nil || report.Labels[1].Rankers[1].AUC != 0 || report.Labels[0].Rankers[1].AUC == 0 {
		t.Errorf("%v: %+v", err, report.Labels)
	}
}

// TestReadScores refuses scores that cannot be sorted.
func TestReadScores(t *testing.T) {
	p, want := randomImpressions(rand.New(rand.NewPCG(9, 10)))
	file := filepath.Join(t.TempDir(), "scores")
	read := func() (*Scores, error) {
		var raw []byte
		for _, x := range want {
			raw = binary.LittleEndian.AppendUint32(raw, math.Float32bits(x))
		}
		if err := os.WriteFile(file, raw, 0o600); err != nil {
			t.Fatal(err)
		}
		return p.ReadScores("mine=" + file)
	}
	if s, err := read(); err != nil || s.Name != "mine" || !slices.Equal(s.Logits, want) {
		t.Errorf("%v, %v", s, err)
	}
	want[5] = float32(math.NaN())
	if _, err := read(); err == nil || !strings.Contains(err.Error(), "impression 2, label like, is NaN") {
		t.Errorf("%v, want an error that names the score", err)
	}
}

// TestLists describes the lists of a ranker that prefers the interest of the newest action.
func TestLists(t *testing.T) {
	dir := t.TempDir()
	if _, err := synth.WriteVisits(dir, synth.Visits{Users: 30}); err != nil {
		t.Fatal(err)
	}
	d, err := dataset.OpenAll(t.Context(), dataset.Dir(dir), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	p := loadAll(t, d)
	interest, _, err := d.Interests(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var newest []float32
	for _, r := range p.requests {
		past := d.ForRanker().User(int(r.User))
		last := interest[past.Item[past.Past(r.TimeMS())-1]]
		for _, item := range r.AppendItems(nil) {
			score := float32(0)
			if interest[item] == last {
				score = 1
			}
			newest = append(newest, score)
		}
	}
	rankers := []Ranker{{Name: "constant", Seeds: []*Scores{{Logits: make([]float32, len(newest))}}}, {Name: "newest", Seeds: []*Scores{{Logits: newest}}}}
	describe := func(delay time.Duration) (constant, newest ListFigure) {
		var r Report
		p.Delay = delay
		if err := p.AddLists(t.Context(), &r, rankers...); err != nil {
			t.Fatal(err)
		}
		return r.Lists[0], r.Lists[1]
	}
	// A list has about 100 random items of 20 interests, so about 5 have the newest interest.
	constant, prefers := describe(0)
	if constant.Newest > .1 || constant.Interests < 7 || prefers.Newest < .4 || prefers.Interests > constant.Interests-2 || prefers.NewestInterval[0] < 2 {
		t.Errorf("constant %+v, newest %+v", constant, prefers)
	}
	// Most actions of the visit are unknown for an hour, so the newest known action is another one.
	if _, late := describe(time.Hour); late.Newest > prefers.Newest/2 {
		t.Errorf("known after an hour: %+v", late)
	}
}

func skipsNone(int) bool { return false }

// TestGateByLabel: the second ranker gains more on clicks than it loses by forgetting who buys.
func TestGateByLabel(t *testing.T) {
	compare := func(users int32, isSkipped func(int) bool) *Comparison {
		p := &Impressions{Meta: dataset.Ranking{Labels: []string{"click", "buy"}}}
		old, now := &Scores{}, &Scores{}
		for user := range users {
			for k := range int32(20) {
				click, buy := k%2, max(0, 1-k)
				p.User = append(p.User, user)
				p.Labels = append(p.Labels, click|buy<<1)
				old.Logits = append(old.Logits, 0, float32(8*buy-4))
				now.Logits = append(now.Logits, float32(8*click-4), -3)
			}
		}
		return p.CompareLosses(now, old, isSkipped)
	}
	if c := compare(leastUsers, skipsNone); c.New > c.Old || c.Verdict != paired.Worse || c.FindFewUsers() != nil {
		t.Errorf("with both labels: %v", c)
	}
	if found := compare(leastUsers-1, skipsNone).FindFewUsers(); len(found) != 2 || found[1].Name != "few-users:buy" {
		t.Errorf("with too few users: %v", found)
	}
	if c := compare(leastUsers, func(l int) bool { return l == 1 }); c.Verdict != paired.Better || !slices.Equal(c.Skipped, []string{"buy"}) {
		t.Errorf("without buy: %v", c)
	}
}
