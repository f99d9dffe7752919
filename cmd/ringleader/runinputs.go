package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// A script may take its settings from a file, which no digest of the job covers. So the directory
// of a run records the small files that the script read when the run began.
const (
	scriptInputs   = "inputs.json"
	maxScriptInput = 1 << 20 // bytes; the job compares its data in other ways
)

// checkInputs records the files of a new run. For one that resumes, it returns a note about each
// file that has changed. That is no error, since a script may also rewrite a file of its own.
func checkInputs(dir string, files []string, resumes bool) (notes []string, _ error) {
	now, path := map[string]string{}, filepath.Join(dir, scriptInputs)
	for _, file := range files {
		if info, err := os.Stat(file); err != nil || info.Size() > maxScriptInput {
			continue
		}
		if content, err := os.ReadFile(file); err == nil {
			now[file] = fmt.Sprintf("%x", sha256.Sum256(content))
		}
	}
	if !resumes {
		text, _ := json.MarshalIndent(now, "", "  ") // a map of strings has no errors
		return nil, atomicfile.WriteFile(path, text, 0o666)
	}
	var first map[string]string
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &first)
	}
	if err != nil {
		return []string{fmt.Sprintf("the script's files cannot be compared with those of the run's start: %v", err)}, nil
	}
	for _, file := range files {
		if was, isKnown := first[file]; isKnown && was != now[file] {
			notes = append(notes, printable.Escape(file)+" has changed since this run began, and the run keeps its trained "+
				"weights and its optimizer's settings; to train with the change, use another --dir")
		}
	}
	return notes, nil
}

// compareDataFiles returns a note if data files have changed since the run of a checkpoint began.
// Workers do that for a job, but a script whose training is complete has none.
func compareDataFiles(ctx context.Context, checkpointURL string) (notes []string) {
	var recorded []checkpoints.DataFile
	store, dir, err := opener.OpenRun(ctx, checkpointURL)
	if err == nil {
		defer store.Close()
		recorded, err = checkpoints.ReadDataFilesAt(ctx, store, dir)
	}
	if err != nil {
		return []string{fmt.Sprintf("a change of the program's data files would go unnoticed: %v", err)}
	}
	if warning := checkpoints.WarnOfDataFiles(recorded, checkpoints.StatDataFiles(recorded)); warning != "" {
		notes = append(notes, warning)
	}
	return notes
}
