package checkpoints

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// DataFile describes a file that a program has read while it was opened. The job digest covers only
// a sample of the examples, so a store records these files for each run. A copy of a file has
// another time, so a difference leads to a warning and decides nothing.
type DataFile struct {
	Path     string `json:"path"`
	Size     int64  `json:"size"`
	Modified int64  `json:"modified_ns"` // Unix time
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

// StatDataFiles describes the recorded files that this machine has, as they are now.
func StatDataFiles(recorded []DataFile) (now []DataFile) {
	for _, f := range recorded {
		if info, err := os.Stat(f.Path); err == nil {
			now = append(now, DataFile{Path: f.Path, Size: info.Size(), Modified: info.ModTime().UnixNano()})
		}
	}
	return now
}

// maxNamedFiles is how many changed files a warning names.
const maxNamedFiles = 4

// WarnOfDataFiles returns a warning that names the files which have changed, or "". A file in only
// one of the lists does not count, since another machine may have it at another path.
func WarnOfDataFiles(recorded, now []DataFile) string {
	byPath := map[string]DataFile{}
	for _, f := range recorded {
		byPath[f.Path] = f
	}
	var resized, touched []string
	for _, f := range now {
		was, known := byPath[f.Path]
		switch {
		case !known:
		case f.Size != was.Size:
			resized = append(resized, fmt.Sprintf("%s (%d bytes, was %d)", f.Path, f.Size, was.Size))
		case f.Modified != was.Modified:
			touched = append(touched, f.Path+" (another modification time)")
		}
	}
	changed := append(resized, touched...) // the certain changes first
	if len(changed) == 0 {
		return ""
	}
	names := strings.Join(changed[:min(len(changed), maxNamedFiles)], ", ")
	if more := len(changed) - maxNamedFiles; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return "the program's data files are not as they were when this run began: " + printable.Escape(names) +
		". The run keeps what it has learned from the earlier files; to train again, use --from-scratch, and on a cluster a new --key"
}
