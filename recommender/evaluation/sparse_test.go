package evaluation

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// scorer scores all items for some members of a population. It sets dst[j][i] to the score of item
// i for member first+j, for all i. Several goroutines call it at the same time. The scores of a
// member must not depend on the other members of the call.
type scorer func(first int, dst [][]float64)

// blockMembers is the number of members that are scored together, so that items are read from
// memory once for all of them.
const blockMembers = 8

func (s scorer) open(p *population) (blockScorer, error) {
	memory := slices.Collect(slices.Chunk(make([]float64, blockMembers*p.items), p.items))
	lists := make([]scoring.Shortlist, blockMembers)
	for j := range lists {
		lists[j].Products = memory[j]
	}
	score := func(first, n int) ([]scoring.Shortlist, error) { s(first, memory[:n]); return lists[:n], nil }
	return blockScorer{blockMembers, score, func() error { return nil }}, nil
}

// scoreAlike gives all users the same scores.
func scoreAlike(scores []float64) scorer {
	return func(_ int, dst [][]float64) {
		for _, d := range dst {
			copy(d, scores)
		}
	}
}

// scoreAll is a scorer.
func (b sparseScores) scoreAll(first int, dst [][]float64) {
	for j, scores := range dst {
		s := newSheet(len(scores))
		if b.newWriter != nil {
			b.newWriter()(first+j, s)
		}
		for item := range scores {
			scores[item] = *s.scoreOf(int32(item), b.common[item])
		}
	}
}

// With few actions, the tenth place lies among hundreds of equal items.
func TestBaselinesEqualWholeRanking(t *testing.T) {
	for _, holdout := range []float64{.5, .95} {
		o := Options{Data: newSyntheticDataset(t, synth.Options{Users: 60, Items: 400, Dim: 8, Actions: 12, Holdout: holdout})}
		p, err := preparePopulation(&o)
		check(t, err)
		related, err := scoring.FitRelated(o.Data, p.meta.CutMS)
		check(t, err)
		baselines, err := newBaselines(t.Context(), &o, p, related)
		check(t, err)
		baselines["equal"] = sparseScores{common: make([]float64, p.items)}
		for name, b := range baselines {
			got, err := rankCatalogue(t.Context(), p, b, 2)
			check(t, err)
			want, err := rankCatalogue(t.Context(), p, scorer(b.scoreAll), 1)
			check(t, err)
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("%s: %v, want %v", name, got, want)
			}
		}
	}
}
