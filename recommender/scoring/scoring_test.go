package scoring

import (
	"math"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
)

// The history has item 1 twice, 90 and 0 days before, item 2 as an action that is not a positive,
// and item 3.
var (
	history  = dataset.Sequence{Item: []int32{1, 2, 3, 1}, Action: []int32{0, 1, 0, 0}, TimeMS: []int64{0, 0, 45 * dayMS, 90 * dayMS}}
	positive = []bool{true, false}
)

func wantScores(t *testing.T, got []float64, want ...float64) {
	t.Helper()
	for i := range want {
		if math.Abs(got[i]-want[i]) > 1e-12 {
			t.Fatalf("scores %v, want %v", got, want)
		}
	}
}

func TestAddTerms(t *testing.T) {
	n := &NextWindow{Items: []int32{1, 2}, Weights: []float64{.5, .25, 0, 1}, Repeat: .1, row: []int32{-1, 0, 1, -1}}
	c := Catalogue{Trends: []float64{0, 1, 2, 3}, Next: n, positive: positive}
	one, three := math.Log1p(1.5), math.Log1p(math.Sqrt(.5))
	p := c.Predict(&history, 90*dayMS)
	scores := make([]float64, 4)
	p.AddTerms(scores, &Terms{Next: 1})
	wantScores(t, scores, 0, .5*one, .25*one, .1*three)
	scores = []float64{0, .5, 0, 0}
	p.AddTerms(scores, &Terms{Next: 2, Trend: .1})
	wantScores(t, scores, 0, .6+one, .2+.5*one, .3+.2*three)
	scores = []float64{-1, 1, 1, 1}
	p.AddTerms(scores, &Terms{LeaveOut: true})
	wantScores(t, scores, -1, 1-leftOut, 1-leftOut, 1-leftOut)
}

func newData(t *testing.T) *dataset.Dataset {
	t.Helper()
	dir := t.TempDir()
	if _, err := synth.Write(dir, synth.Options{Users: 120, Items: 50, Actions: 30}); err != nil {
		t.Fatal(err)
	}
	d, err := dataset.OpenAll(t.Context(), dataset.Dir(dir), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	return d
}

// The weights must be the minimum of the penalized squared error. There, the derivative is 0.
func TestFitNextWindow(t *testing.T) {
	d := newData(t)
	m := d.Meta()
	n, err := fitNextWindow(d, m.CutMS)
	if err != nil {
		t.Fatal(err)
	}
	size := len(n.Items)
	slope, past, again := make([]float64, size*size), 0.0, 0.0
	for window := range int64(fitWindows) {
		end := m.CutMS - window*int64(m.EvalDays*dayMS)
		begin := end - int64(m.EvalDays*dayMS)
		for u := range d.Users() {
			if d.Heldout(u) {
				continue
			}
			x, y, later := make([]float64, m.Items), make([]float64, m.Items), 0.0
			q := d.User(u)
			for i, item := range q.Item {
				switch {
				case !m.Positive[q.Action[i]] || q.TimeMS[i] > end:
				case q.TimeMS[i] > begin:
					y[item]++
					later++
				default:
					x[item] += math.Pow(.5, float64(begin-q.TimeMS[i])/(HalfLifeDays*dayMS))
				}
			}
			if later == 0 {
				continue
			}
			for i := range x {
				x[i] = math.Log1p(x[i])
				past, again = past+x[i]*x[i]/later, again+x[i]*y[i]/later
			}
			for j, item := range n.Items {
				wrong := -y[item]
				for h, from := range n.Items {
					wrong += x[from] * n.Weights[h*size+j]
				}
				for h, from := range n.Items {
					slope[h*size+j] += x[from] * wrong / later
				}
			}
		}
	}
	if past == 0 || math.Abs(n.Repeat-again/past) > 1e-12 {
		t.Errorf("repeat %g, want %g / %g", n.Repeat, again, past)
	}
	for i := range size {
		for j := range size {
			from := 0.0
			if i == j {
				from = n.Repeat
			}
			if slope[i*size+j] += shrinkage * past / float64(size) * (n.Weights[i*size+j] - from); math.Abs(slope[i*size+j]) > 1e-9 {
				t.Fatalf("derivative %g by weight %d, %d", slope[i*size+j], i, j)
			}
		}
	}
}

// The catalogue must not contain actions of held-out users, nor later actions.
func TestCatalogueOfThePast(t *testing.T) {
	d := newData(t)
	m := d.Meta()
	count := make([]float64, m.Items)
	for u := range d.Users() {
		q := d.User(u)
		for i, item := range q.Item {
			if age := m.CutMS - q.TimeMS[i]; !d.Heldout(u) && m.Positive[q.Action[i]] && age >= 0 && age < 7*dayMS {
				count[item]++
			}
		}
	}
	c, err := NewCatalogue(d, m.CutMS)
	if err != nil {
		t.Fatal(err)
	}
	for i, n := range count {
		if c.Trends[i] != math.Log1p(n) {
			t.Errorf("item %d: trend %g, want log(1 + %g)", i, c.Trends[i], n)
		}
	}
	first, err := NewCatalogue(d, m.FirstMS-1)
	if err != nil {
		t.Fatal(err)
	}
	scores := make([]float64, m.Items)
	first.Predict(&history, 90*dayMS).AddTerms(scores, &Terms{Next: 1, Related: 1, Trend: 1})
	if len(first.Next.Items) != 0 || slices.Max(scores) != 0 {
		t.Errorf("before the first action: %+v, scores %v", first, scores)
	}
}

// Terms get their window on each way to a score: with For, without it, and from a file.
func TestTrendWindows(t *testing.T) {
	d := newData(t)
	m := d.Meta()
	last := d.User(m.Users - 1)
	atMS := last.TimeMS[slices.IndexFunc(last.Action, func(a int32) bool { return m.Positive[a] })]
	c, err := NewCatalogue(d, atMS)
	if err != nil {
		t.Fatal(err)
	}
	for _, hours := range ShortTrendHours() {
		want, all, terms := make([]float64, m.Items), make([]int32, m.Items), &Terms{Trend: 1, TrendHours: hours}
		for u := m.HeldoutUsers; u < m.Users; u++ {
			q := d.User(u)
			for i, item := range q.Item {
				if age := atMS - q.TimeMS[i]; m.Positive[q.Action[i]] && age >= 0 && age < int64(hours)*3_600_000 {
					want[item]++
				}
			}
		}
		for i, n := range want {
			want[i], all[i] = math.Log1p(n), int32(i)
		}
		stored := &Catalogue{Trends: c.For(terms).Trends}
		for way, c := range []*Catalogue{c.For(terms), c, stored.For(terms)} {
			for _, p := range []*Prediction{c.Predict(&history, atMS), c.PredictAmong(all, &history, atMS)} {
				got := make([]float64, m.Items)
				if p.AddTerms(got, terms); !slices.Equal(got, want) {
					t.Errorf("%d hours, way %d: %v, want %v", hours, way, got, want)
				}
			}
		}
		if slices.Equal(want, c.Trends) {
			t.Errorf("%d hours have the trends of the week, so this test cannot fail", hours)
		}
	}
}

func TestHistoryIsLeftOutAtAnyScale(t *testing.T) {
	c := Catalogue{Trends: []float64{0, 5, 9, 14}, positive: positive}
	for _, trend := range []float64{.02, MaxTrend, 1638.4, 1e9} {
		scores := make([]float64, 4)
		c.Predict(&history, 90*dayMS).AddTerms(scores, &Terms{Trend: trend, LeaveOut: true})
		if slices.Max(scores[1:]) >= scores[0] {
			t.Errorf("trend %g: scores %v, want the only new item, 0, first", trend, scores)
		}
	}
}
