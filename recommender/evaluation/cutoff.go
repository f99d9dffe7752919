package evaluation

import (
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/internal/stats"
)

// MaxK is the largest Options.K.
const MaxK = 1000

// AtK has the figures of a ranking for lists of Options.K items. They come beside those for 10
// items, whose names in JSON promise that length.
type AtK struct {
	K      int      `json:"k"`
	Recall Estimate `json:"recall"`
	// on new targets, as in NewFigures
	NewRecall Estimate `json:"new_only_recall"`
	HitRate   Estimate `json:"hit_rate"`
	NDCG      Estimate `json:"ndcg"`
}

// Estimate is a mean over users, with its 95 % bootstrap interval.
type Estimate struct {
	Mean     float64    `json:"mean"`
	Interval [2]float64 `json:"interval"`
}

// accuracy holds the figures of one member for one length of the list.
type accuracy struct {
	recall    float64
	hit, ndcg float64 // of distinct targets
}

// countPlaces returns how many of a ranking's best items matter.
func (p *population) countPlaces() int { return max(entropyAt, p.k) }

// summarizeAtK returns nil without Options.K.
func (p *population) summarizeAtK(r *ranking) *AtK {
	if p.k == 0 {
		return nil
	}
	estimate := func(outcomes []outcome, figure func(accuracy) float64) Estimate {
		var all []float64
		for _, o := range outcomes {
			if o.targets > 0 {
				all = append(all, figure(o.atK))
			}
		}
		return Estimate{stats.Round(stats.Mean(all)), bootstrapInterval(all)}
	}
	recall := func(a accuracy) float64 { return a.recall }
	return &AtK{
		K:         p.k,
		Recall:    estimate(r.all, recall),
		NewRecall: estimate(r.newOnly, recall),
		HitRate:   estimate(r.newOnly, func(a accuracy) float64 { return a.hit }),
		NDCG:      estimate(r.newOnly, func(a accuracy) float64 { return a.ndcg }),
	}
}

// writeTableAtK writes the cells of a table, or nothing without Options.K.
func (r *Report) writeTableAtK(w io.Writer) {
	if r.AtK == nil {
		return
	}
	fmt.Fprintf(w, "\n\tRecall@%[1]d\t95 %%\tnew only\t95 %%\tHR@%[1]d\t95 %%\tNDCG@%[1]d\t95 %%\n", r.AtK.K)
	for _, row := range r.tableRows() {
		fmt.Fprint(w, row.Name)
		for _, e := range row.AtK {
			fmt.Fprintf(w, "\t%s\t%s", formatFigure(e.Mean), formatInterval(e.Interval))
		}
		fmt.Fprintln(w)
	}
}

// listEstimates returns the cells of a table's row. a may be nil.
func (a *AtK) listEstimates() []Estimate {
	if a == nil {
		return nil
	}
	return []Estimate{a.Recall, a.NewRecall, a.HitRate, a.NDCG}
}
