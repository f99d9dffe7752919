package schedule

import (
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/history"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// askForStart has one member look for an earlier attempt in the job's store, and reports whether
// the job waits for the answer.
func (r *reconciler) askForStart(c *claim, members []string) bool {
	i := slices.IndexFunc(members, func(id string) bool { return r.v.Workers[id].ChoosesStart })
	if i < 0 || !state.AwaitsStart(c.Job) {
		return false
	}
	r.out.Prepares[members[i]] = Preparation{Job: c.Id}
	r.noteReason(c, history.WaitsForStart(members[i]))
	return true
}

// noteBlindStart warns if a job begins with members that are too old to look into its store.
func (r *reconciler) noteBlindStart(c *claim, members []string) {
	if state.AwaitsStart(c.Job) && (!c.Start.Continues || c.ResumeUrl == "") && r.v.Workers[members[0]].OtherVersion {
		line := history.StartsBlindly("worker " + members[0])
		r.addCommand(&logpb.Command{Command: &logpb.Command_JobNoted{JobNoted: &logpb.JobNoted{JobId: c.Id, Text: line.Text, Detail: line.ToLog()}}})
	}
}
