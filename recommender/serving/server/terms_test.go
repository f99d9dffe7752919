package server

import (
	"cmp"
	"math"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// TestTerms compares the answer with a ranking of the whole catalogue by the sum of inner products
// in double precision and the terms of package scoring. A list without the items that the user had
// has its own terms.
func TestTerms(t *testing.T) {
	terms := scoring.Terms{Next: 5, Trend: .1, NewOnly: &scoring.Terms{Related: 8, Trend: .4, LeaveOut: true}}
	s := newTestServer(t, func(o *Options) {
		var err error
		o.Model.Terms = &terms
		o.Scoring, err = scoring.NewCatalogue(o.Data, o.AsOfMS)
		noError(t, err)
	})
	network, err := model.New(s.Model.Job, s.Data.Meta())
	noError(t, err)
	embedder, err := network.NewEmbedder(s.Device, s.Model.Params, s.Data.Vectors())
	noError(t, err)
	defer func() { noError(t, embedder.Close()) }()
	dim, items := network.Dim(), s.Data.Meta().Items
	vectors, user := make([]float32, items*dim), make([]float32, dim)
	noError(t, embedder.Items(t.Context(), vectors))
	for u := range int32(10) {
		var b dataset.Batch
		noError(t, s.Data.Windows(&b, s.Model.Job.Model.Window, []int32{u}, []int64{s.AsOfMS}))
		noError(t, embedder.Users(&b, user))
		q := s.Data.User(int(u))
		for skipSeen, used := range map[bool]*scoring.Terms{false: &terms, true: terms.NewOnly} {
			scores := make([]float64, items)
			for i := range scores {
				for k, x := range user {
					scores[i] += float64(x) * float64(vectors[i*dim+k])
				}
			}
			s.Scoring.Predict(&q, s.AsOfMS).AddTerms(scores, used)
			slices.SortFunc(scores, func(a, b float64) int { return cmp.Compare(b, a) })
			for place, item := range mustRecommend(t, s, Request{User: q.ID, SkipSeen: skipSeen}).Items {
				if math.Abs(item.Score-scores[place]) > 1e-5 {
					t.Errorf("user %s, new only %t, place %d: score %g, want %g", q.ID, skipSeen, place, item.Score, scores[place])
				}
			}
		}
	}
}
