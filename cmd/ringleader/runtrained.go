package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runname"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/jobview"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/program"
)

// findTrained returns the checkpoint of --resume if its training is complete, or nil. The script
// then needs no workers and no directory.
func (r *runFlags) findTrained(ctx context.Context) (*open.Checkpoint, error) {
	l := &r.local
	if l.Resume == "" || l.Fork {
		return nil, nil
	}
	c, err := opener.Stores.PeekResumed(ctx, l.Resume, open.FindAssignedStore(r.set))
	if err != nil {
		return nil, nil // opening the job reports that, unless an earlier attempt continues
	}
	origin, err := opener.Stores.ReadOrigin(ctx, c.URL)
	isComplete := c.Manifest.Step > 0 && int64(c.Manifest.Step) == c.Job.What.KnownSteps()
	if origin != nil {
		isComplete = origin.End != nil && origin.End.Complete && !origin.End.Failed
	}
	if err != nil || !isComplete {
		return nil, err
	}
	if _, err = opener.Stores.VerifyCheckpoint(ctx, c.URL, io.Discard); checkpoints.IsDamage(err) {
		return nil, nil // the job trains its last steps again
	}
	return c, err
}

// checkTrained compares the derived job with the one that has trained a model. Only the code may
// differ: no comparison can tell whether an edit would have changed the training, so it warns.
func (r *runFlags) checkTrained(ctx context.Context, derived program.Derived, c *open.Checkpoint, warn io.Writer) error {
	l, was := &r.local, c.Job.What
	if err := r.parseJob(derived); err != nil {
		return err
	}
	// The run's own source may have gone or trained on since. Only another one is compared.
	if start := &l.Job.What.Start; runname.MayMean(start.From, was.Start.From) {
		*start = job.Start{}
	}
	namesOtherSource := l.Job.What.Start.From != ""
	edited := l.Job.What.Program
	text, err := os.ReadFile(edited.File)
	if err != nil {
		return exitcode.With(exitcode.Input, err)
	}
	// An edited script must also hold out the examples that the training did.
	edited.Source = string(text)
	edited.Corrections = was.Program.Corrections
	resuming := open.Opening{Opener: opener, History: open.History{Resumed: c.URL, Predecessors: []job.What{{Program: edited}}}}
	m, err := resuming.PinData(ctx, &l.Job)
	if err != nil {
		return err
	}
	now := l.Job.What
	if namesOtherSource && now.Start.State != was.Start.State {
		return exitcode.With(exitcode.Input, fmt.Errorf("--resume %s: it did not begin with the weights of %s; "+
			"want no --start-from, or another --dir without --resume to train from them", l.Names.ResumeName, now.Start.From))
	}
	if now.Start = was.Start; now.DataDigest == "" {
		// The job is for GPUs, and this machine has none.
		now.DataDigest, now.Program.Examples = was.DataDigest, open.DescribeProgram(m).Examples
	}
	edits := jobview.Describe(now, was)
	now.Program.Source, now.Program.Files = was.Program.Source, was.Program.Files
	changes := jobview.ListChanges(now, was)
	if !program.SameData(now.Program.DataSample, was.Program.DataSample) {
		changes = append(changes, "the program's examples")
	}
	if len(changes) > 0 {
		err := fmt.Errorf("--resume %s: it was trained as another job%s; "+
			"want the arguments, the trainer and the data as they were, or --fork and another --dir", l.Names.ResumeName, jobview.Format(changes))
		return exitcode.With(exitcode.Input, opener.Stores.BlameHost(ctx, err, now, open.DescribeProgram(m), c.URL))
	}
	if opened := open.DescribeProgram(m); now.Program.DataSample != "" {
		found := opened.CompareInputs(&was.Program, project.WordForRun(c.URL))
		// Files get the notes below, since the script may have written them after its training.
		found = slices.DeleteFunc(found, func(o objection.Objection) bool { return objection.File.Covers(o.Name) })
		if err := now.Program.Waivers().Check(found...); err != nil {
			return fmt.Errorf("--resume %s: %w", l.Names.ResumeName, err)
		}
	}
	fmt.Fprintf(warn, "note: training is complete, and the script goes on with the model of %s\n", printable.Escape(c.URL))
	if edits != "" {
		fmt.Fprintf(warn, "warning: the code has been edited since%s. The model is that of the earlier code; "+
			"to train with the edits, use another --dir without --resume\n", edits)
	}
	if namesOtherSource { // one of the notes may say that it is gone
		printNotes(warn, m.Notes())
	}
	printNotes(warn, compareStoredFiles(ctx, c, now.Program.File))
	printNotes(warn, compareDataFiles(ctx, c.URL))
	l.Job = c.Job
	return checkExamples(open.DescribeProgram(m), derived, now.Program.File)
}
