package local

import (
	"context"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
)

// storeFiles writes the program's files to the run's store, and returns their record. After a
// failure the run trains from the files on disk.
func (r *run) storeFiles(ctx context.Context) job.StoredFiles {
	p := r.plan
	if p.Program == nil || p.Program.Copy == nil {
		return job.StoredFiles{}
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(p.Job.How.Deadlines.Store))
	defer cancel()
	record, err := p.Opener.Stores.WriteCopy(ctx, p.Job.How.Store, p.Program.Copy)
	if err != nil {
		warning := project.WarnOfUnstored(err.Error())
		r.report.Notes = append(r.report.Notes, warning)
		r.report.warnings = append(r.report.warnings, warning)
		p.Show.Note(history.NotePrefix + warning)
	} else if line := p.Program.Copy.Summarize(); line != "" {
		p.Show.Note(line)
	}
	p.start.Origin.Files = project.RecordInStore(record) // for a replay before the first checkpoint
	return record
}
