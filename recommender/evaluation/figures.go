package evaluation

import (
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/stats"
)

// ranking holds the outcomes of one scorer for all members: on all targets, and on new targets.
type ranking struct {
	all, newOnly []outcome
}

func newRanking(rows int) *ranking {
	return &ranking{all: make([]outcome, rows), newOnly: make([]outcome, rows)}
}

// summarizeRanking averages the outcomes of a ranking.
func (p *population) summarizeRanking(r *ranking) Result {
	newOnly := NewFigures{Figures: p.summarizeOutcomes(r.newOnly)}
	var hits, gains []float64
	for _, o := range r.newOnly {
		if o.targets > 0 {
			hits, gains = append(hits, o.hit), append(gains, o.ndcg)
			newOnly.HitRateAt10 += o.hit / float64(newOnly.Users)
			newOnly.NDCGAt10 += o.ndcg / float64(newOnly.Users)
		}
	}
	newOnly.HitRateAt10, newOnly.NDCGAt10 = stats.Round(newOnly.HitRateAt10), stats.Round(newOnly.NDCGAt10)
	newOnly.HitRateInterval, newOnly.NDCGInterval = bootstrapInterval(hits), bootstrapInterval(gains)
	return Result{Figures: p.summarizeOutcomes(r.all), NewOnly: newOnly, AtK: p.summarizeAtK(r)}
}

// summarizeOutcomes averages the outcomes of the members.
func (p *population) summarizeOutcomes(outcomes []outcome) Figures {
	f := Figures{Recall: summarizeRecall(outcomes)}
	entropy, withEntropy := 0.0, 0
	shown := make([]int, p.items)
	for _, o := range outcomes {
		for _, i := range o.top[:o.tops] {
			shown[i]++
		}
		if !math.IsNaN(o.entropy) {
			entropy += o.entropy
			withEntropy++
		}
	}
	f.Coverage = stats.Round(catalogueCoverage(shown))
	if withEntropy > 0 {
		e := stats.Round(entropy / float64(withEntropy))
		f.Entropy = &e
	}
	return f
}

// summarizeRecall averages the recall over the members that have targets.
func summarizeRecall(outcomes []outcome) Recall {
	var r Recall
	for _, o := range outcomes {
		r.Positives += o.targets
	}
	all := listRecalls(outcomes)
	r.Users = len(all)
	r.RecallAt10 = stats.Round(stats.Mean(all))
	r.Interval = bootstrapInterval(all)
	return r
}

// listRecalls returns the recalls of the members that have targets.
func listRecalls(outcomes []outcome) []float64 {
	var all []float64
	for _, o := range outcomes {
		if o.targets > 0 {
			all = append(all, o.recall)
		}
	}
	return all
}

// compareTo returns how far r is ahead of another ranking of the same members, user by user.
func (r *ranking) compareTo(other *ranking) Lead {
	return Lead{Difference: recallDifference(r.all, other.all), NewOnly: recallDifference(r.newOnly, other.newOnly)}
}

// recallDifference resamples the differences of the users. This resamples both recalls with the
// same users.
func recallDifference(a, b []outcome) Difference {
	var d []float64
	for i := range a {
		if a[i].targets > 0 {
			d = append(d, a[i].recall-b[i].recall)
		}
	}
	return Difference{RecallAt10: stats.Round(stats.Mean(d)), Interval: bootstrapInterval(d)}
}

// catalogueCoverage returns the smallest fraction of the items that makes up 90 % of the shown
// items. shown counts how often each item is shown.
func catalogueCoverage(shown []int) float64 {
	slices.Sort(shown)
	total := 0
	for _, c := range shown {
		total += c
	}
	if total == 0 {
		return 0
	}
	items, sum := 0, 0
	for _, c := range slices.Backward(shown) {
		items++
		if sum += c; 10*sum >= 9*total {
			break
		}
	}
	return float64(items) / float64(len(shown))
}

// bootstrapInterval returns the 95 % bootstrap interval of the mean: the 2.5th and 97.5th
// percentile over resamples of the users, drawn with replacement.
func bootstrapInterval(x []float64) [2]float64 {
	interval := stats.BootstrapInterval(0, resamples, func(draw stats.Draw) float64 {
		sum := 0.0
		for i := range x {
			sum += x[draw(i, len(x))]
		}
		return sum / float64(len(x))
	})
	return [2]float64{stats.Round(interval[0]), stats.Round(interval[1])}
}
