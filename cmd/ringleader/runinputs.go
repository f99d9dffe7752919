package main

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// compareStoredFiles returns a note if a script's files have changed since it trained a checkpoint.
func compareStoredFiles(ctx context.Context, c *open.Checkpoint, script string) (notes []string) {
	files, notes, err := opener.Stores.ReadCopy(ctx, c)
	if err != nil {
		return []string{fmt.Sprintf("a change of the script's files would go unnoticed: %v", err)}
	}
	if files == nil {
		return notes
	}
	if edited := files.ListEditedOnDisk(script); len(edited) > 0 {
		notes = append(notes, "the model was trained with other content in "+printable.QuoteNames(edited)+
			"; to train with the edits, use another --dir without --resume")
	}
	return notes
}

// compareDataFiles returns a note if data files have changed since the run of a checkpoint began.
// Workers do that for a job, but a script whose training is complete has none.
func compareDataFiles(ctx context.Context, checkpointURL string) (notes []string) {
	var recorded []checkpoints.DataFile
	store, dir, err := opener.Stores.OpenRun(ctx, checkpointURL)
	if err == nil {
		defer store.Close()
		recorded, err = checkpoints.ReadDataFilesAt(ctx, store, dir)
	}
	if err != nil {
		return []string{fmt.Sprintf("a change of the program's data files would go unnoticed: %v", err)}
	}
	changes := checkpoints.CompareDataFiles(recorded, checkpoints.DescribeDataFiles(recorded))
	if warning := checkpoints.WarnOfDataChanges(changes); warning != "" {
		notes = append(notes, warning)
	}
	return notes
}
