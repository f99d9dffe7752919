package paper

import (
	"slices"

	"github.com/ringleader-dev/ringleader/internal/stats"
)

// Verdict is the result of the runs for a claim.
type Verdict string

// The verdicts.
const (
	Held     Verdict = "held"
	Failed   Verdict = "did not hold"
	CantTell Verdict = "cannot be told"
)

// Difference is the lead of the arms in Claim.More over the arms in Claim.Less.
type Difference struct {
	Mean     float64    `json:"difference"`
	Interval [2]float64 `json:"interval,omitzero"` // 95 %; unset for coverage
	Seeds    []float64  `json:"seeds"`
	Verdict  Verdict    `json:"verdict"`
}

// Judged is a claim with its verdicts.
type Judged struct {
	Claim
	All Difference `json:"all"`
	New Difference `json:"new_only"`
}

// Outcome is a table with its results.
type Outcome struct {
	Table
	Figures map[string]ArmFigures `json:"figures"`
	Judged  []Judged              `json:"judged"`
}

// ArmFigures holds the figures on all targets and on new targets.
type ArmFigures struct {
	All Figure `json:"all"`
	New Figure `json:"new_only"`
}

// Judge evaluates the runs of every arm of a table. The runs of all arms have the same order of
// seeds.
func Judge(t Table, runs map[string][]Run) (Outcome, error) {
	if err := checkPairable(runs); err != nil {
		return Outcome{}, err
	}
	o := Outcome{Table: t, Figures: map[string]ArmFigures{}}
	all, fresh := func(r Run) Sample { return r.All }, func(r Run) Sample { return r.New }
	for _, a := range t.Arms {
		o.Figures[a.Name] = ArmFigures{All: summarizeArm(collectSamples(runs[a.Name], all)), New: summarizeArm(collectSamples(runs[a.Name], fresh))}
	}
	for _, c := range t.Claims {
		o.Judged = append(o.Judged, Judged{Claim: c, All: judgeClaim(c, runs, all), New: judgeClaim(c, runs, fresh)})
	}
	return o, nil
}

func collectSamples(runs []Run, of func(Run) Sample) []Sample {
	var s []Sample
	for _, r := range runs {
		s = append(s, of(r))
	}
	return s
}

func judgeClaim(c Claim, runs map[string][]Run, of func(Run) Sample) Difference {
	arms := func(names []string) [][]Sample {
		var s [][]Sample
		for _, name := range names {
			s = append(s, collectSamples(runs[name], of))
		}
		return s
	}
	if c.Coverage {
		return judgeCoverage(collectSamples(runs[c.More[0]], of), collectSamples(runs[c.Less[0]], of))
	}
	var d Difference
	d.Mean, d.Interval, d.Seeds = summarizeRecalls(subtractArms(arms(c.More), arms(c.Less)))
	d.Verdict = DecideVerdict(d.Interval, d.Seeds)
	return d
}

// DecideVerdict returns Held or Failed if the interval and every seed are on the same side of 0.
func DecideVerdict(interval [2]float64, seeds []float64) Verdict {
	switch {
	case len(seeds) < 2:
		return CantTell
	case interval[0] > 0 && slices.Min(seeds) > 0:
		return Held
	case interval[1] < 0 && slices.Max(seeds) < 0:
		return Failed
	}
	return CantTell
}

// judgeCoverage returns Held or Failed if all runs of one arm are above all runs of the other.
func judgeCoverage(more, less []Sample) Difference {
	d := Difference{Verdict: CantTell}
	var a, b []float64
	for s := range more {
		a, b = append(a, more[s].Coverage), append(b, less[s].Coverage)
		d.Seeds = append(d.Seeds, stats.Round(a[s]-b[s]))
	}
	d.Mean = stats.Round(stats.Mean(d.Seeds))
	switch {
	case len(a) < 3:
	case slices.Min(a) > slices.Max(b):
		d.Verdict = Held
	case slices.Max(a) < slices.Min(b):
		d.Verdict = Failed
	}
	return d
}
