package fates

import (
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// checkCurves checks that the store has the loss of each step of a job, once.
func (c *cluster) checkCurves(j *rpcpb.JobInfo) {
	c.Helper()
	var want, got []ringleader.Step
	for s := range j.Checkpoints[len(j.Checkpoints)-1].Step {
		want = append(want, ringleader.Step(s+1))
	}
	c.waitFor("the curves are complete", func() bool {
		list, err := curves.ReadRun(c.Context(), c.store, 0)
		i := slices.IndexFunc(list, func(s curves.Series) bool { return s.Name == curves.Loss })
		if err == nil && i >= 0 {
			got = list[i].Steps
		}
		return slices.Equal(got, want)
	})
}
