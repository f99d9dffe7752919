package gateway

import (
	"encoding/json"

	"github.com/ringleader-dev/ringleader/job"
)

// jobKind has the words in which pages differ between recommenders, rankers and programs.
type jobKind struct {
	Examples   string // what a step trains
	Score      string // what a checkpoint's score is
	scoreCurve string // name of the curve of these scores
}

// anyKind has words that are true for all jobs.
var anyKind = jobKind{"Examples", "score", "score"}

// readKind returns the kind of a job. Without a spec, it returns anyKind.
func readKind(spec []byte) jobKind {
	var known struct {
		What struct {
			Task    string
			Program *struct{}
		}
		How struct{ Checkpoint struct{ Best job.Best } }
	}
	if json.Unmarshal(spec, &known) != nil || known.What.Program != nil {
		kind := anyKind
		if best := known.How.Checkpoint.Best; best.Min != "" {
			kind.Score = "−" + best.Min // a higher score is better
		} else if best.Max != "" {
			kind.Score = best.Max
		}
		return kind
	}
	if known.What.Task == job.TaskRank {
		return jobKind{"Users", "score", "score"}
	}
	return jobKind{"Users", "Recall@10", "recall@10"}
}

// titlePlots puts the kind's words into the titles of plots.
func (k jobKind) titlePlots(plots []plot) {
	for i := range plots {
		if plots[i].Name == "users_per_s" {
			plots[i].Title = k.Examples + " a second"
		}
	}
}
