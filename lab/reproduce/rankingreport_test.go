package reproduce

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/recommender/evaluation/ranking"
)

// TestRankingClaims: the report begins with the paper's results that did not hold.
func TestRankingClaims(t *testing.T) {
	arms := rankingArms[:4]
	figures := []ranking.Figure{
		{Name: arms[0].name, SeedHits: []float64{1, 1.1}},
		{Name: arms[1].name, SeedHits: []float64{1.2, 1.3}, Lift: .19, LiftInterval: [2]float64{.1, .2}},
		{Name: arms[2].name, SeedHits: []float64{.8, 1}, Lift: -.14, LiftInterval: [2]float64{-.2, -.1}},
		{Name: arms[3].name, SeedHits: []float64{1, 1}},
	}
	r := &RankingReport{Claims: judgeClaims(arms, figures), LongTerm: 160, Report: &ranking.Report{Base: arms[0].name, Labels: []ranking.LabelReport{{Label: "buy", Rankers: figures}}}}
	var text strings.Builder
	noError(t, r.Print(&text))
	lines := strings.Split(text.String(), "\n")
	for i, want := range []string{"HIT@3 of buy", "-14.0 % (-20.0 to -10.0)  did not hold", "+19.0 % (+10.0 to +20.0)  held"} {
		if !strings.Contains(lines[i], want) {
			t.Errorf("line %d is %q, want %q", i, lines[i], want)
		}
	}
	figures[1].SeedHits[0] = .9
	if c := judgeClaims(arms, figures)[1]; c.Verdict != "cannot be told" {
		t.Errorf("seeds that disagree: %+v", c)
	}
}
