// Package best has the one rule by which a run's states are ranked. Early stopping, retention and
// RUN/step-best all follow it, so they name the same step.
package best

import "cmp"

// Scored is the result of the evaluation of a step. A higher score is better.
type Scored struct {
	Step  int64
	Score float64
}

// Compare orders results, the best first. Of equal scores the earlier one is better, since the
// later one is no improvement.
func Compare(a, b Scored) int {
	return cmp.Or(cmp.Compare(b.Score, a.Score), cmp.Compare(a.Step, b.Step))
}
