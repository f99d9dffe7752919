package reproduce

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/lab/reproduce/paper"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/ranking"
)

// RankingReport compares rankers, and says which results of the paper were found again.
type RankingReport struct {
	Claims []RankingClaim `json:"claims"` // those that did not hold come first
	// LongTerm has the training steps of the model that makes PinnerFormer's vectors.
	LongTerm  ringleader.Step `json:"embedding_steps"`
	Explained []string        `json:"-"` // names and descriptions of the arms
	*ranking.Report
}

// RankingClaim is a row of table 2 of the paper: an arm is better than PinnerSage. The verdict is
// on HIT@3 of the first label.
type RankingClaim struct {
	Arm      string        `json:"arm"`
	Paper    string        `json:"paper"` // results of the online experiment
	Lift     float64       `json:"lift"`
	Interval [2]float64    `json:"lift_95"`
	Verdict  paper.Verdict `json:"verdict"`
}

// judgeClaims compares the arms with the paper's results. The first figure is that of the control.
func judgeClaims(arms []rankingArm, figures []ranking.Figure) (claims []RankingClaim) {
	for i, a := range arms {
		if a.paper == "" {
			continue
		}
		f, seeds := figures[i], []float64{}
		for s, hits := range f.SeedHits {
			seeds = append(seeds, hits-figures[0].SeedHits[s])
		}
		claims = append(claims,
			RankingClaim{a.name, a.paper, f.Lift, f.LiftInterval, paper.DecideVerdict(f.LiftInterval, seeds)})
	}
	order := []paper.Verdict{paper.Failed, paper.CantTell, paper.Held}
	slices.SortStableFunc(claims, func(a, b RankingClaim) int {
		return cmp.Compare(slices.Index(order, a.Verdict), slices.Index(order, b.Verdict))
	})
	return claims
}

// Print writes the report as tables for a terminal.
func (r *RankingReport) Print(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0) // a line without a tab ends a table
	if len(r.Claims) > 0 {
		fmt.Fprintf(t, "Better than %s?\there: HIT@3 of %s, 95 %%\t\tpaper, online\n", r.Base, r.Labels[0].Label)
		for _, c := range r.Claims {
			fmt.Fprintf(t, "%s\t%+.1f %% (%+.1f to %+.1f)\t%s\t%s\n",
				c.Arm, 100*c.Lift, 100*c.Interval[0], 100*c.Interval[1], c.Verdict, c.Paper)
		}
		fmt.Fprint(t, "A result held, or did not hold, if the interval and at least 2 seeds agree.\n\n")
	}
	fmt.Fprintln(t, "ranker\twhat it knows of the user")
	for _, line := range r.Explained {
		fmt.Fprintln(t, line)
	}
	fmt.Fprintf(t, "The model of PinnerFormer's embeddings was trained %d steps.\n\n", r.LongTerm)
	if err := t.Flush(); err != nil {
		return fmt.Errorf("write ranking: %w", err)
	}
	return r.Report.Print(w)
}
