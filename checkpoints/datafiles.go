package checkpoints

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"

	"github.com/ringleader-dev/ringleader/internal/object"
)

// DataFile describes a file that a program has read while it was opened. The job digest covers only
// a sample of the examples, so a store records these files for each run.
type DataFile struct {
	Path     string `json:"path"`
	Size     int64  `json:"size"`
	Modified int64  `json:"modified_ns"` // Unix time
	// Hashes of some spread blocks, and of all bytes. Whole is empty if the blocks cover the file,
	// or if the files are too large. Both are empty before version 0.14, and in its hidden files.
	Blocks string `json:"blocks,omitempty"`
	Whole  string `json:"whole,omitempty"`
}

// dataFileList is the stored form of a run's files. Later versions may add fields.
type dataFileList struct {
	Files []DataFile `json:"files"`
}

func nameDataFileList(run int) string { return fmt.Sprintf("%s/files-%d.json", PartsFolder, run) }

// ReadDataFiles returns the files with which a run began: none if its store has no list of them.
func ReadDataFiles(ctx context.Context, store Store, run int) ([]DataFile, error) {
	name := nameDataFileList(run)
	text, err := object.ReadOptional(ctx, store, name, maxSmall)
	if errors.Is(err, ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	var list dataFileList
	if err := json.Unmarshal(text, &list); err != nil {
		return nil, fmt.Errorf("read %s: %w: %w", name, ErrCorrupt, err)
	}
	return list.Files, nil
}

// ReadDataFilesAt is ReadDataFiles for the run of the checkpoint in dir.
func ReadDataFilesAt(ctx context.Context, store Store, dir string) ([]DataFile, error) {
	origin, err := ReadOrigin(ctx, store, dir)
	if err != nil {
		return nil, err
	}
	return ReadDataFiles(ctx, store, origin.RunNumber())
}

// RecordDataFiles stores the files of a run before it completes a checkpoint. The first list of a
// run stays. But a run without checkpoints passes its number on, so its list is replaced.
func RecordDataFiles(ctx context.Context, store Store, run int, files []DataFile) error {
	text, err := encodeJSON("data files", dataFileList{files})
	if err != nil {
		return err
	}
	err = WriteObject(ctx, store, nameDataFileList(run), text, true)
	if !errors.Is(err, ErrExist) {
		return err
	}
	found, err := List(ctx, store, "")
	if err != nil {
		return err
	}
	for _, f := range found {
		if !f.Committed || path.Dir(f.Dir) != "." {
			continue
		}
		origin, err := ReadOrigin(ctx, store, f.Dir)
		if IsDamage(err) || errors.Is(err, ErrDenied) {
			continue
		} else if err != nil {
			return err
		}
		if origin.RunNumber() >= run {
			return nil
		}
	}
	return WriteObject(ctx, store, nameDataFileList(run), text, false)
}
