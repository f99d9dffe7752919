package worker

import (
	"cmp"
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
)

// noteEditedFiles warns if the job continues the checkpoint in dir with other files than it was
// trained with. The submitter may not have known that the store has an earlier attempt. It reports
// whether both have stored files, and these could be compared.
func (g *generation) noteEditedFiles(ctx context.Context, store checkpoints.Store, dir string, m *checkpoints.Manifest) (isCompared bool) {
	own := project.DecodeRecord(g.assign.StoredFiles)
	if own.Archive == "" {
		return false
	}
	origin, _ := checkpoints.ReadOrigin(ctx, store, dir) // a damaged origin counts as none
	recorded := origin.FindFiles(g.origins.origin)
	if recorded.Archive == "" {
		return false
	}
	if recorded.Archive == project.NameCopy(own.Archive) {
		return true
	}
	before, errBefore := project.LoadCopy(ctx, store, project.NameCopy(recorded.Archive), recorded)
	now, errNow := project.FetchCopy(ctx, g.agent.cfg.OpenStore, own)
	text, errJob := checkpoints.ReadJob(ctx, store, dir, m)
	if err := cmp.Or(errBefore, errNow, errJob); err != nil {
		g.replica.note(fmt.Sprintf("the job's files cannot be compared with %s, which its checkpoint was trained with: %v", recorded.Archive, err))
		return false
	}
	trained, _ := job.FromCanonical(text) // Go programs may store any JSON
	if edited := before.ListEdited(now); len(edited) > 0 {
		g.replica.note(project.WarnOfEdits(edited, trained.What.Program.Numerics, g.spec.What.Program.Numerics))
	}
	return true
}
