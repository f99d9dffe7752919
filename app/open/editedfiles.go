package open

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/inputs"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/program"
)

// A job's digest covers its code, and a sample of its examples. A run that continued after any
// other file has changed would be a mixture of two trainings, and one that has finished would
// return the model of the old files. So the files are compared when the job is opened.

// checkContinuation objects to each file of an opened program that has changed since the run which
// it continues was trained, and to another kind of machine. It also returns warnings. A run that
// began without a fingerprint gets none, or a later restart could object to what this one accepts.
func (st Starter) checkContinuation(ctx context.Context, w *job.What, opened *program.Description, start Start, ownStore string) (warnings []string, _ error) {
	c, err := st.Opener.Stores.PeekCheckpoint(ctx, start.URL)
	if errors.Is(err, checkpoints.ErrUnavailable) {
		return nil, err
	} else if err != nil {
		return nil, nil // Go programs may store any JSON as their job
	}
	c.run = start.run
	if !inputs.HasFingerprint(c.Job.What.Program.DataSample) {
		w.Program.DataSample = inputs.DropFingerprint(w.Program.DataSample)
	}
	edited, warnings, err := st.listEdited(ctx, *w, opened, c)
	if err != nil {
		return nil, err
	}
	recorded, err := st.Opener.Stores.readDataFiles(ctx, c, ownStore)
	if errors.Is(err, checkpoints.ErrUnavailable) { // the workers warn of a damaged list
		return nil, WithStoreCode(err)
	}
	changes := checkpoints.CompareDataFiles(recorded, opened.DataFiles)
	found := project.ObjectToEdits(edited, c.URL)
	found = append(found, checkpoints.ObjectToDataChanges(changes, &w.Program, project.AdviseOnEdits(c.URL))...)
	if w.Program.DataSample != "" { // else a worker opens the job, with its own variables
		found = append(found, opened.CompareInputs(&c.Job.What.Program, project.WordForRun(c.URL))...)
	}
	if found, err = st.Opener.Stores.ExcuseWritten(ctx, found, &w.Program, opened, c); err != nil {
		return nil, err
	}
	waivers := w.Program.Waivers()
	if st.TrainsHere { // else the waiver may be for the workers
		warnings = append(warnings, waivers.NoteUnneeded(found, objection.File)...)
	}
	if st.TrainsHere {
		found = append(found, st.Opener.Stores.objectToHost(ctx, new(*w), opened, c)...)
	}
	if err = waivers.Check(found...); err != nil {
		opened.OutdateOutputs()
	}
	return warnings, err
}

// ExcuseWritten is checkpoints.Written.Excuse for a program that continues a checkpoint.
func (s Stores) ExcuseWritten(
	ctx context.Context, found []objection.Objection, now *job.Program, opened *program.Description, c *Checkpoint,
) ([]objection.Objection, error) {
	if len(found) == 0 {
		return nil, nil
	}
	store, dir, err := s.reopenCheckpoint(ctx, c)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	written, err := checkpoints.ReadWritten(ctx, store)
	if err != nil {
		return nil, WithStoreCode(fmt.Errorf("read the files that %s has written: %w", c.URL, err))
	}
	origin, err := checkpoints.ReadOrigin(ctx, store, dir)
	if object.IsUnread(err) { // a damaged origin counts as none
		return nil, WithStoreCode(err)
	}
	isFinished := origin != nil && origin.End != nil && origin.End.Complete
	return append(written, opened.Made...).Excuse(found, &c.Job.What.Program, now, isFinished), nil
}

// RecordMade tells the store of a local run which files the command's loading has made.
func (s Stores) RecordMade(ctx context.Context, storeURL string, opened *program.Description) error {
	if opened == nil || len(opened.Made) == 0 {
		return nil
	}
	store, err := s.OpenStore(ctx, storeURL)
	if err != nil {
		return err
	}
	defer store.Close()
	return new(checkpoints.WrittenRecorder).Record(ctx, store, opened.Made)
}

// listEdited names the stored files of a checkpoint that differ for an opened program.
func (st Starter) listEdited(ctx context.Context, w job.What, opened *program.Description, c *Checkpoint) (edited, warnings []string, _ error) {
	if w.Program.Archive != "" || st.files.Archive != "" {
		return nil, nil, nil // the program has not run from this machine's disk
	}
	before, warnings, err := st.Opener.Stores.ReadCopy(ctx, c)
	switch {
	case before == nil:
		return nil, warnings, err
	case opened.Copy != nil:
		return before.ListEdited(opened.Copy), nil, nil
	}
	return before.ListEditedOnDisk(w.Program.File), nil, nil
}

// readDataFiles returns the data files with which the run of a checkpoint began.
func (s Stores) readDataFiles(ctx context.Context, c *Checkpoint, ownStore string) ([]checkpoints.DataFile, error) {
	store, dir, err := s.reopenCheckpoint(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("read the data files of %s: %w", c.URL, err)
	}
	defer store.Close()
	if _, isOwn := runstore.LocateInStore(c.URL, ownStore); isOwn && c.run != nil {
		return checkpoints.ReadDataFiles(ctx, store, c.run.Run) // runs may share a checkpoint
	}
	return checkpoints.ReadDataFilesAt(ctx, store, dir)
}
