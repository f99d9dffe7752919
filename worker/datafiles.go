package worker

import (
	"context"
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/place"
)

// dataFiles compares the files that a replica's program has read with the files that its run began
// with. A list that cannot be read or written never costs a step or a checkpoint.
type dataFiles struct {
	present []checkpoints.DataFile // as this worker has found them
	store   string                 // of the job

	mu         sync.Mutex
	resumed    []checkpoints.DataFile // of the run whose checkpoint the replica has loaded
	isRecorded bool
}

// readResumed reads the files of the run that continues from the checkpoint in dir, and returns the
// changes. run is the job's number in its own store, or 0. further are stored files, which
// were data files if the run had no copy.
func (d *dataFiles) readResumed(ctx context.Context, from checkpoints.Store, dir string, run int, further ...checkpoints.DataFile) ([]checkpoints.DataChange, error) {
	present := slices.Concat(d.present, further)
	if len(present) == 0 {
		return nil, nil
	}
	var recorded []checkpoints.DataFile
	var err error
	if run != 0 && place.Of(from.URL()) == place.Of(d.store) {
		recorded, err = checkpoints.ReadDataFiles(ctx, from, run) // runs may share a checkpoint
	} else {
		recorded, err = checkpoints.ReadDataFilesAt(ctx, from, dir)
	}
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.resumed = recorded
	return checkpoints.CompareDataFiles(recorded, present), nil
}

// renewResumed gives the files that the job has written their present content. Another store does
// not learn who has changed them.
func (d *dataFiles) renewResumed(isWritten func(path string) bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.resumed = slices.DeleteFunc(d.resumed, func(f checkpoints.DataFile) bool { return isWritten(f.Path) })
	for _, f := range d.present {
		if len(d.resumed) > 0 && isWritten(f.Path) {
			d.resumed = append(d.resumed, f)
		}
	}
}

// recordOnce gives the job's store the files that the run began with, unless this worker has.
func (d *dataFiles) recordOnce(ctx context.Context, store checkpoints.Store, run int) error {
	d.mu.Lock()
	files := d.resumed
	isRecorded := d.isRecorded
	d.mu.Unlock()
	if len(files) == 0 {
		files = d.present
	}
	if isRecorded || len(files) == 0 {
		return nil
	}
	err := checkpoints.RecordDataFiles(ctx, store, run, files)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isRecorded = err == nil
	return err
}
