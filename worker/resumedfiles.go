package worker

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/inputs"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// checkResumedFiles compares the program's files with those that the checkpoint in dir was trained
// with. A command does that when it opens a job, but whoever submits one to a cluster may not know
// that its store has an earlier attempt. So rank 0 fails a job that would continue the checkpoint
// of another one with changed files. It only notes all other changes.
func (l *checkpointLoader) checkResumedFiles(ctx context.Context, store checkpoints.Store, dir string, m *checkpoints.Manifest) error {
	if !l.as.spec.What.HasProgram() {
		return nil
	}
	p, url := &l.as.spec.What.Program, l.as.ResumeUrl
	// Without the list, its files count as changed.
	written, _ := checkpoints.ReadWritten(ctx, store)
	written = append(written, l.replica.source.Model().Written...)
	names := written.ListNames()
	defer l.replica.dataFiles.renewResumed(func(path string) bool { return slices.Contains(names, p.NameFile(path)) })
	if l.as.rank != 0 {
		_, _ = l.replica.dataFiles.readResumed(ctx, store, dir, l.as.runNumber()) // rank 0 reports
		return nil
	}
	var trained job.Spec
	if text, err := checkpoints.ReadJob(ctx, store, dir, m); err == nil {
		trained, _ = job.FromCanonical(text) // Go programs may store any JSON
	}
	edited, warning, isCompared := l.listEditedFiles(ctx, store, dir)
	var uncompared []checkpoints.DataFile
	if !isCompared {
		uncompared = l.replica.source.Model().StoredDataFiles
	}
	changes, err := l.replica.dataFiles.readResumed(ctx, store, dir, l.as.runNumber(), uncompared...)
	if err != nil && ctx.Err() == nil {
		l.replica.note(fmt.Sprintf("a change of the program's data files would go unnoticed: %v", err))
	}
	found := append(project.ObjectToEdits(edited, url), checkpoints.ObjectToDataChanges(changes, p, project.AdviseOnEdits(url))...)
	found = append(found, inputs.CompareSamples(trained.What.Program.DataSample, p.DataSample, project.WordForRun(url))...)
	refusal := p.Waivers().Check(written.Excuse(found, &trained.What.Program, p, false)...)
	isOfOtherJob := l.as.Clearance != nil && !l.as.Clearance.Stored // a local run has none
	if refusal != nil && isOfOtherJob && l.as.MayObject {
		return &training.JobError{Err: refusal}
	}
	if edited = slices.DeleteFunc(edited, func(name string) bool { return slices.Contains(names, name) }); len(edited) > 0 {
		warning = project.WarnOfEdits(edited, trained.What.Program.Numerics, p.Numerics)
	}
	for _, note := range []string{warning, checkpoints.WarnOfDataChanges(written.DropChanges(changes, p))} {
		if note != "" {
			l.replica.warnOfFiles(note)
		}
	}
	return nil
}

// listEditedFiles names the job's stored files that differ from those of the checkpoint in dir, and
// returns a warning or "". isCompared says that both have stored files, which could be read.
func (l *checkpointLoader) listEditedFiles(
	ctx context.Context, store checkpoints.Store, dir string,
) (edited []string, warning string, isCompared bool) {
	own := project.DecodeRecord(l.as.StoredFiles)
	if own.Archive == "" {
		return nil, "", false
	}
	origin, _ := checkpoints.ReadOrigin(ctx, store, dir) // a damaged origin counts as none
	recorded := origin.FindFiles(l.as.origin)
	if recorded.Archive == "" || recorded.Archive == project.NameCopy(own.Archive) {
		return nil, "", recorded.Archive != ""
	}
	before, errBefore := project.LoadCopy(ctx, store, project.NameCopy(recorded.Archive), recorded)
	now, errNow := project.FetchCopy(ctx, l.open, own)
	if err := cmp.Or(errBefore, errNow); err != nil {
		return nil, fmt.Sprintf("the job's files cannot be compared with %s, which its checkpoint was trained with: %v", recorded.Archive, err), false
	}
	return before.ListEdited(now), "", true
}
