package open

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
)

// readRecord returns the stored files that the checkpoint in dir was trained with, by their URL.
// run, which may be nil, selects among the runs that have written the checkpoint.
func readRecord(ctx context.Context, store checkpoints.Store, dir string, run *checkpoints.Origin) (job.StoredFiles, error) {
	origin, err := checkpoints.ReadOrigin(ctx, store, dir)
	return locateRecord(store, origin.FindFiles(run)), err
}

func locateRecord(store checkpoints.Store, record job.StoredFiles) job.StoredFiles {
	if record.Archive != "" {
		record.Archive = JoinURL(store.URL(), project.NameCopy(record.Archive))
	}
	return record
}

// ReadCopy returns the stored files of a checkpoint's program, or nil. If the checkpoint should
// have some, a warning says why they cannot be used. Only a store that is away is an error.
func (s Stores) ReadCopy(ctx context.Context, c *Checkpoint) (files *project.Copy, warnings []string, _ error) {
	if !c.Job.What.HasProgram() || c.Job.What.Program.Archive != "" {
		return nil, nil, nil
	}
	store, dir, err := s.reopenCheckpoint(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	defer store.Close()
	record, err := readRecord(ctx, store, dir, c.run)
	if record.Archive != "" {
		files, err = project.LoadCopy(ctx, store, project.NameCopy(record.Archive), record)
	}
	if files != nil {
		var written checkpoints.Written
		if written, err = checkpoints.ReadWritten(ctx, store); errors.Is(err, checkpoints.ErrDenied) {
			err = nil // a reader of checkpoints may lack the right to list them
		}
		files.Written = written.ListNames()
	}
	if err == nil || errors.Is(err, checkpoints.ErrUnavailable) {
		return files, nil, WithStoreCode(err)
	}
	if !project.IsLoss(record, err) {
		return nil, nil, nil
	}
	url := cmp.Or(record.Archive, JoinURL(c.URL, checkpoints.OriginName))
	return nil, []string{project.WarnOfUnreadable(url, err)}, nil
}

func (s Stores) printNote(text string) {
	if s.Warn != nil {
		fmt.Fprintln(s.Warn, "note:", printable.Escape(text))
	}
}

// WriteCopy writes a program's files to the store of a local run, and returns their record. It
// replaces an archive of the same name, which may be damaged.
func (s Stores) WriteCopy(ctx context.Context, storeURL string, files *project.Copy) (job.StoredFiles, error) {
	archive := files.Archive()
	packed, err := archive.Pack()
	if err != nil {
		return job.StoredFiles{}, err
	}
	store, err := s.OpenStore(ctx, storeURL)
	if err != nil {
		return job.StoredFiles{}, err
	}
	defer store.Close()
	record := files.Record
	record.Archive = project.NameCopy(project.ArchiveName(archive.Digest()))
	if root := place.Of(store.URL()); root.IsFolder() {
		err = writePrivately(root.Join(record.Archive).String(), packed, files)
	} else {
		err = checkpoints.WriteObject(ctx, store, record.Archive, packed, false)
	}
	if err != nil {
		return job.StoredFiles{}, err
	}
	return locateRecord(store, record), nil
}

// writePrivately writes the archive of a copy for no more readers than its files have.
func writePrivately(name string, packed []byte, files *project.Copy) error {
	folder := filepath.Dir(name)
	if err := atomicfile.MkdirAll(folder, 0o777); err != nil {
		return err
	}
	return atomicfile.Write(name, files.ChooseMode(folder), false, func(w io.Writer) error {
		_, err := w.Write(packed)
		return err
	})
}

// SelectFiles returns the stored files with which the run has made a step, and gives p the hashes
// that belong to them. A run has several copies if it was resumed after an edit, and the next
// checkpoint tells which one applies.
func (r *Replayable) SelectFiles(ctx context.Context, step ringleader.Step, p *job.Program) (job.StoredFiles, error) {
	record, text := r.submitted, r.submittedJob
	for i, f := range slices.Backward(r.Checkpoints) {
		if f.Step < step && (i > 0 || record.Archive != "") {
			continue
		}
		ownRecord, ownText, err := r.readTrainedWith(ctx, f.Dir)
		if checkpoints.IsDamage(err) {
			continue // the replay compares each step with the run's
		} else if err != nil {
			return job.StoredFiles{}, WithStoreCode(err)
		}
		record, text = ownRecord, ownText
		break
	}
	if trained, err := job.FromCanonical(text); err == nil && record.Archive != "" {
		p.Files, p.Numerics = trained.What.Program.Files, trained.What.Program.Numerics
	}
	return record, nil
}

// readTrainedWith returns the stored files and the job of the checkpoint in dir.
func (r *Replayable) readTrainedWith(ctx context.Context, dir string) (record job.StoredFiles, spec []byte, err error) {
	if record, err = readRecord(ctx, r.Store, dir, r.Origin); err != nil || record.Archive == "" {
		return record, nil, err
	}
	m, _, err := checkpoints.ReadManifest(ctx, r.Store, dir)
	if err == nil {
		spec, err = checkpoints.ReadJob(ctx, r.Store, dir, m)
	}
	return record, spec, err
}

// offerStoredCode completes the refusal of a job whose files have changed since its run was
// trained. The refusal may be nil.
func (st Starter) offerStoredCode(ctx context.Context, refusal error, w job.What, s *survey) error {
	run := s.Resume
	if own := s.listOwn(w); len(own) > 0 {
		run = own[0].url
	} else if s.Fork {
		return refusal
	}
	if refusal == nil || run == "" || !st.StoresFiles || st.Copy != nil || exitcode.Of(ctx, refusal) != exitcode.Input || objection.List(refusal) != nil {
		return refusal
	}
	c, err := st.Opener.Stores.PeekResumed(ctx, run, s.Store)
	if err != nil {
		return refusal
	}
	before, _, _ := st.Opener.Stores.ReadCopy(ctx, c) // without a copy there is nothing to offer
	if before == nil {
		return refusal
	}
	edited := before.ListEditedOnDisk(w.Program.File)
	if len(edited) == 0 || !before.CanUndoEdits(w.Program.File) {
		return refusal
	}
	command := fmt.Sprintf("--resume %s --allow-programs", c.URL)
	if s.Attempt != nil {
		command = fmt.Sprintf("ringleader local --resume %s --dir %[1]s --allow-programs", s.Attempt.Dir)
	}
	return fmt.Errorf("%w. The run has its own copy of %s; to continue with the stored code, use `%s` without a job file",
		refusal, printable.QuoteNames(edited), command)
}
