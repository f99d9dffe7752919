package debugging

import (
	"math"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/training"
)

// The usual loss is 1, and no example has a loss of its own. A ranking must begin with example 2.
func TestRankByOmission(t *testing.T) {
	nan := math.NaN()
	for name, c := range map[string]struct {
		whole, without []float64
		isRanked       bool
	}{
		"one bad row":                {[]float64{9}, []float64{9, 9.1, 1, 8.9, nan}, true},
		"two rows share the excess":  {[]float64{9}, []float64{9, 9.1, 7.5, 7.6, 9}, true},
		"rows hide each other":       {[]float64{9}, []float64{9, 9.1, 9.2, 8.9, 9}, false},
		"a noisy loss":               {[]float64{9, 5, 11}, []float64{9, 6, 10, 5, 8}, false},
		"one row causes the NaN":     {[]float64{nan}, []float64{nan, nan, 1, nan, nan}, true},
		"any smaller batch succeeds": {[]float64{nan}, []float64{1, 2, 3, 4, 5}, false},
		"every smaller batch fails":  {[]float64{9}, []float64{nan, nan, nan, nan, nan}, false},
	} {
		x := &Explanation{Ranking: rankingNone, UsualLoss: new(Number(1))}
		for i := range c.without {
			x.Examples = append(x.Examples, Example{Index: new(int64(i))})
		}
		x.rankByOmission(Shard{Loss: new(Number(c.whole[0]))}, training.Omissions{Whole: c.whole, Without: c.without})
		if first := *x.Examples[0].Index; (x.Ranking != rankingNone) != c.isRanked || (first == 2) != c.isRanked {
			t.Errorf("%s: the ranking is %s, and begins with %d: %s", name, x.Ranking, first, x.RankingNote)
		}
	}
}
