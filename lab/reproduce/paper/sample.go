package paper

import (
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader/internal/stats"
)

// Run is one trained and evaluated model.
type Run struct {
	Seed     uint64
	All, New Sample
}

// Sample holds the figures of a run on one set of targets.
type Sample struct {
	Recalls  []float64 // one for each user, in the same order for every run
	Coverage float64
}

// Figure is the Recall@10 of an arm.
type Figure struct {
	Mean     float64    `json:"recall_at_10"` // mean over the seeds
	Interval [2]float64 `json:"interval"`     // 95 %, over users and seeds
	Seeds    []float64  `json:"seeds"`
	Coverage float64    `json:"coverage"` // mean over the seeds
}

const resamples = 1000

// summarizeArm averages the samples of the seeds.
func summarizeArm(samples []Sample) Figure {
	x := make([][]float64, len(samples))
	var f Figure
	for s := range samples {
		x[s] = samples[s].Recalls
		f.Coverage += samples[s].Coverage / float64(len(samples))
	}
	f.Mean, f.Interval, f.Seeds = summarizeRecalls(x)
	f.Coverage = stats.Round(f.Coverage)
	return f
}

// summarizeRecalls returns the mean of x[seed][user], its interval, and the mean of each seed.
func summarizeRecalls(x [][]float64) (all float64, interval [2]float64, seeds []float64) {
	for _, users := range x {
		seeds = append(seeds, stats.Mean(users))
	}
	all = stats.Mean(seeds)
	spread := 0.0
	if n := float64(len(x)); n > 1 {
		spread = math.Sqrt(n/(n-1)) - 1
	}
	shift := make([]float64, len(x))
	for s := range x {
		shift[s] = spread * (seeds[s] - all)
	}
	interval = bootstrapInterval(x, shift)
	for s := range seeds {
		seeds[s] = stats.Round(seeds[s])
	}
	return stats.Round(all), interval, seeds
}

// bootstrapInterval resamples users and seeds. It adds shift[seed] to every user of a seed.
func bootstrapInterval(x [][]float64, shift []float64) [2]float64 {
	if len(x) == 0 || len(x[0]) == 0 {
		return [2]float64{}
	}
	seeds := make([][]float64, len(x))
	interval := stats.BootstrapInterval(1, resamples, func(draw stats.Draw) float64 {
		sum := 0.0
		for k := range seeds {
			s := draw(k, len(x))
			seeds[k] = x[s]
			sum += shift[s] * float64(len(x[0]))
		}
		for i := range x[0] {
			u := draw(len(x)+i, len(x[0]))
			for _, users := range seeds {
				sum += users[u]
			}
		}
		return sum / float64(len(x)*len(x[0]))
	})
	return [2]float64{stats.Round(interval[0]), stats.Round(interval[1])}
}

// subtractArms returns the sum of some arms' recalls minus the sum of others, by seed and user.
func subtractArms(more, less [][]Sample) [][]float64 {
	var x [][]float64
	for s := range more[0] {
		d := make([]float64, len(more[0][s].Recalls))
		add := func(arms [][]Sample, sign float64) {
			for _, arm := range arms {
				for u, r := range arm[s].Recalls {
					d[u] += sign * r
				}
			}
		}
		add(more, 1)
		add(less, -1)
		x = append(x, d)
	}
	return x
}

// checkPairable checks that all arms have the same seeds and users.
func checkPairable(arms map[string][]Run) error {
	var first []Run
	for name, runs := range arms {
		if first == nil {
			first = runs
		}
		if len(runs) == 0 || len(runs) != len(first) {
			return fmt.Errorf("arm %s: %d runs; want the same seeds for every arm, at least one", name, len(runs))
		}
		for i, r := range runs {
			if r.Seed != first[i].Seed || len(r.All.Recalls) != len(first[0].All.Recalls) || len(r.New.Recalls) != len(first[0].New.Recalls) {
				return fmt.Errorf("arm %s: seed %d with %d and %d users; want seed %d with %d and %d, as others have", name, r.Seed, len(r.All.Recalls), len(r.New.Recalls),
					first[i].Seed, len(first[0].All.Recalls), len(first[0].New.Recalls))
			}
		}
	}
	return nil
}
