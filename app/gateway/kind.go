package gateway

import (
	"cmp"
	"encoding/json"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// jobKind has the words in which pages differ between recommenders, rankers and programs.
type jobKind struct {
	Examples    string // what a step trains
	Score       string // name of the metric
	Lowest      bool   // its lowest value is best
	scoreCurve  string // name of the curve of the scores
	metricCurve string // name of the curve of the metric's values; empty: unknown
}

// anyKind has words that are true for all jobs.
var anyKind = jobKind{Examples: "Examples", Score: "score", scoreCurve: "score"}

// readKind returns the kind of a job. The spec names the metric until a worker has done so.
func readKind(j api.Job) jobKind {
	var known struct {
		What struct {
			Task    string
			Program *struct{}
			Stop    job.Best
		}
		How struct{ Checkpoint struct{ Best job.Best } }
	}
	kind := anyKind
	switch {
	case json.Unmarshal(j.Spec, &known) != nil || known.What.Program != nil:
		best := cmp.Or(known.How.Checkpoint.Best, known.What.Stop)
		kind.Score, kind.Lowest = cmp.Or(best.Min, best.Max, kind.Score), best.Min != ""
		kind.metricCurve = curves.NameEvaluated(cmp.Or(best.Min, best.Max))
	case known.What.Task == recspec.TaskRank:
		kind.Examples = "Users"
	default:
		kind = jobKind{Examples: "Users", Score: "Recall@10", scoreCurve: "recall@10", metricCurve: "recall@10"}
	}
	if m := j.Metric; m != nil {
		kind.Score, kind.Lowest, kind.metricCurve = titleOf(m.Name), m.Lowest, curves.NameEvaluated(m.Name)
	}
	return kind
}

// commonKind returns the words that are true for all jobs. Only jobs with a score decide the
// metric, if there are any. alike reports that they have the same one.
func commonKind(jobs []api.Job) (common jobKind, alike bool) {
	if scored := slices.DeleteFunc(slices.Clone(jobs), func(j api.Job) bool { return math.IsNaN(findBestValue(j)) }); len(scored) > 0 {
		jobs = scored
	}
	common = anyKind
	for i, j := range jobs {
		kind := readKind(j)
		if i > 0 && (kind.Score != common.Score || kind.Examples != common.Examples) {
			return anyKind, false
		}
		// A loss that stays below 0 counts as negated, unless another job's is above 0.
		kind.Lowest = kind.Lowest || common.Lowest
		common = kind
	}
	return common, true
}

// findBestValue returns the value of the metric in the job's best evaluation, or NaN.
func findBestValue(j api.Job) float64 {
	best := math.NaN()
	if j.Best != nil && j.Best.Score != nil { // a list has no other checkpoint but the newest
		best = *j.Best.Score
	}
	if e := j.BestEvaluation; e != nil {
		best = e.Score
	}
	for _, c := range j.Checkpoints {
		if c.Score != nil && cmp.Less(best, *c.Score) {
			best = *c.Score
		}
	}
	return readKind(j).Value(best)
}

// Value returns the value of the metric that a score stands for.
func (k jobKind) Value(score float64) float64 { return api.Metric{Lowest: k.Lowest}.Value(score) }

// formatBest returns the best value of a job, with the name of its metric unless the jobs beside it
// have the same.
func formatBest(j api.Job, alike bool) string {
	gone := ""
	if j.LacksBest() {
		gone = " (no checkpoint)"
	}
	switch best := findBestValue(j); {
	case math.IsNaN(best):
		return "–"
	case alike:
		return formatScore(best) + gone
	default:
		return readKind(j).Score + " " + formatScore(best) + gone
	}
}

// orderPlots puts the plot of the metric first, and makes it wide.
func (k jobKind) orderPlots(plots []plot) {
	if i := slices.IndexFunc(plots, func(p plot) bool { return p.Name == k.metricCurve }); i >= 0 {
		first := plots[i]
		copy(plots[1:], plots[:i])
		plots[0], plots[0].Wide = first, true
	}
}

// titlePlots puts the kind's words into the titles of plots.
func (k jobKind) titlePlots(plots []plot) {
	for i := range plots {
		if plots[i].Name == "users_per_s" {
			plots[i].Title = k.Examples + " per second"
		}
	}
}
