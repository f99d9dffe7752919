package gateway

import (
	"math"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
)

// Ranking lists jobs from the best to the worst, as the page of a sweep does.
type Ranking struct {
	// Metric is the name of the metric that ranks the jobs. It is missing if their last loss does,
	// because no job has a score or their metrics differ.
	Metric string      `json:"metric,omitempty"`
	Lowest bool        `json:"lowest"` // the lowest value is best
	Fields []string    `json:"fields"` // of the job file, in which the jobs differ
	Jobs   []RankedJob `json:"jobs"`
}

// RankedJob is a row of a Ranking.
type RankedJob struct {
	Rank   int               `json:"rank,omitempty"` // from 1; missing without a value to rank by
	ID     string            `json:"id"`
	Key    string            `json:"key"`
	State  string            `json:"state"`
	Step   int64             `json:"step"`
	Loss   *float64          `json:"loss,omitempty"` // of the last step
	Best   *float64          `json:"best,omitempty"` // the job's metric in its best evaluation
	Values map[string]string `json:"values"`         // of the ranking's fields

	LacksBest        bool `json:"lacks_best,omitempty"`        // that evaluation has no checkpoint
	EvaluationFailed bool `json:"evaluation_failed,omitempty"` // the last evaluation has failed
}

// RankJobs ranks jobs, which must have their specs and checkpoints.
func RankJobs(jobs []api.Job) Ranking {
	by, descending := chooseOrder(listColumns(jobs), "")
	r := Ranking{Lowest: true, Fields: []string{}, Jobs: []RankedJob{}}
	if by.Name == "score" {
		kind, _ := commonKind(jobs)
		r.Metric, r.Lowest = kind.Score, kind.Lowest
	}
	fields := findDifferences(jobs)
	for _, f := range fields {
		r.Fields = append(r.Fields, f.Name)
	}
	for place, i := range sortCells(by.cells, descending) {
		j := jobs[i]
		row := RankedJob{ID: j.ID, Key: j.Key, State: j.State, Step: j.Step, Best: keepFinite(findBestValue(j)), Values: map[string]string{}}
		row.LacksBest, row.EvaluationFailed = j.LacksBest(), j.HasFailedEvaluation()
		if !by.cells[i].missing {
			row.Rank = place + 1
		}
		if j.Progress != nil {
			row.Loss = keepFinite(j.Progress.Loss)
		}
		for _, f := range fields {
			row.Values[f.Name] = f.Values[i]
		}
		r.Jobs = append(r.Jobs, row)
	}
	return r
}

// keepFinite returns nil for a number that JSON cannot have.
func keepFinite(x float64) *float64 {
	if math.IsNaN(x) || math.IsInf(x, 0) {
		return nil
	}
	return &x
}
