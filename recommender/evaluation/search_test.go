package evaluation

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// embedMembers returns the products with the whole catalogue, which judge the shortlists.
func (e *embedder) embedMembers(ctx context.Context, members []member) (scorer, error) {
	users, err := e.embedPopulation(ctx, &population{members: members})
	columns := scoring.NewColumns(e.items, e.Dim)
	return func(first int, dst [][]float64) { columns.Multiply(users[first*e.Dim:], dst) }, err
}

// TestShortlistsEqualWholeRanking compares all figures of each user, for drawn weights. Without
// towers most items tie, and with coarse embeddings many do.
func TestShortlistsEqualWholeRanking(t *testing.T) {
	slowtest.Mark(t)
	d := newSyntheticDataset(t, synth.Options{Users: 60, Items: 5000, Dim: 8, Actions: 30, Holdout: .5})
	random := rand.New(rand.NewPCG(1, 2))
	catalogue, err := scoring.NewCatalogue(d, d.Meta().CutMS)
	check(t, err)
	for item := range catalogue.Trends { // as in a larger log, also outside of the matrices
		catalogue.Trends[item] = math.Log1p(float64(int(random.ExpFloat64())))
	}
	draw := func(grid ...float64) float64 { return grid[random.IntN(len(grid))*random.IntN(2)] }
	for kind, o := range []Options{newUntrainedOptions(t, d), newUntrainedOptions(t, d), {Data: d, OpenTowers: OpenZeroTowers}} {
		p, err := preparePopulation(&o)
		check(t, err)
		e, err := openEmbedder(t.Context(), &o, 0)
		check(t, err)
		for i := 0; kind == 1 && i < len(e.items); i++ {
			e.items[i] = e.items[i%(70*e.Dim)]
		}
		all, err := e.embedMembers(t.Context(), p.members)
		check(t, err)
		for range 16 {
			terms := &scoring.Terms{Next: draw(nextGrid...), Related: draw(relatedGrid...), Trend: draw(0, .02, 1.6, -.1), LeaveOut: random.IntN(2) == 0}
			e.terms, e.catalogue = terms, catalogue
			got, err := e.rankMembers(t.Context(), p, 2, nil)
			check(t, err)
			want := newRanking(len(p.members))
			check(t, scoreMembers(t.Context(), p, all, 1, func(w *workspace, k int, scores []float64) {
				catalogue.Predict(p.readActions(k), p.members[k].endMS).AddTerms(scores, terms)
				want.measureMember(w, k, scores, scores)
			}))
			for k := range p.members {
				if a, b := fmt.Sprint(got.all[k], got.newOnly[k]), fmt.Sprint(want.all[k], want.newOnly[k]); a != b {
					t.Fatalf("kind %d, %+v, member %d: %s, want %s", kind, terms, k, a, b)
				}
			}
		}
		check(t, e.Close())
	}
}

// TestCountsCoverAllUsers: what is counted for a sample is what is counted for its data set.
func TestCountsCoverAllUsers(t *testing.T) {
	slowtest.Mark(t)
	whole := newSyntheticDataset(t, synth.Options{Users: 330_000, Items: 30, Dim: 8, Actions: 2, Holdout: .01, Plain: true})
	sample, err := whole.OpenSampleOfAll(t.Context())
	check(t, err)
	defer func() { check(t, sample.Close()) }()
	m := whole.Meta()
	count := func(d *dataset.Dataset, terms scoring.Terms) string {
		c, err := scoring.NewCatalogue(d, m.CutMS)
		check(t, err)
		days, err := OpenDays(Options{Data: d}, d, m.CutMS, m.EvalEndMS())
		check(t, err)
		return fmt.Sprint(c.For(&terms).Trends, collectTraining(d, m.CutMS).countSince(28), days.firstMS)
	}
	want := count(whole, scoring.Terms{})
	if got := count(sample, scoring.Terms{}); got != want {
		t.Errorf("the sample has %s, want %s", got, want)
	}
	if count(sample, scoring.Terms{Sampled: true}) == want {
		t.Errorf("weights of version 0.7 get the trends of all %d users, not those of %d", m.Users, sample.Users())
	}
}
