package sweep

import (
	"fmt"
	"slices"
	"strings"
)

// Result is how a job of a sweep has ended.
type Result struct {
	Assignments []string // as in its Point
	Outcome     string   // equal for jobs that have computed the same
}

// FindIdleFields returns the swept fields of "what" that had no effect: all jobs that differ only
// in such a field have the same outcome. Fields of "how" are not meant to have one.
func FindIdleFields(results []Result) (idle []string) {
	if len(results) == 0 {
		return nil
	}
	for axis, assignment := range results[0].Assignments {
		outcomes := map[string]string{} // by the other assignments
		compared, differed := false, false
		for _, r := range results {
			others := fmt.Sprintf("%q", slices.Concat(r.Assignments[:axis], r.Assignments[axis+1:]))
			if outcome, found := outcomes[others]; found {
				compared, differed = true, differed || outcome != r.Outcome
			}
			outcomes[others] = r.Outcome
		}
		if field, _, _ := strings.Cut(assignment, "="); compared && !differed && strings.HasPrefix(field, "what.") {
			idle = append(idle, field)
		}
	}
	return idle
}
