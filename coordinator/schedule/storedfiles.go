package schedule

import (
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/history"
	"github.com/ringleader-dev/ringleader/internal/project"
	"github.com/ringleader-dev/ringleader/internal/release"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// noteUnservedFiles warns if a member of a new generation is too old to read the job's stored
// files. It trains all the same, so that an upgrade takes no worker from a job.
func (r *reconciler) noteUnservedFiles(c *claim, g *logpb.Generation) {
	if c.Demand.StoredFiles.GetCount() <= 1 {
		return
	}
	for _, m := range g.Members {
		if !r.v.Workers[m.WorkerId].Level.Lacks(release.ServedFiles) {
			continue
		}
		line := history.Note(project.WarnOfUnusable("worker " + m.WorkerId + " is of a version before " + release.ServedFiles.String()))
		if !state.HasRecentEvent(c.Job, len(c.Events), line.Text) {
			r.addCommand(&logpb.Command{Command: &logpb.Command_JobNoted{JobNoted: &logpb.JobNoted{JobId: c.Id, Text: line.Text, Detail: line.ToLog()}}})
		}
		return
	}
}
