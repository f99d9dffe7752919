package retention

import "cmp"

// Scored is the result of the evaluation of a step. A higher score is better.
type Scored struct {
	Step  int64
	Score float64
}

// CompareScores orders results, the best first. Of equal scores the earlier one is better, since
// the later one is no improvement.
func CompareScores(a, b Scored) int {
	return cmp.Or(cmp.Compare(b.Score, a.Score), cmp.Compare(a.Step, b.Step))
}
