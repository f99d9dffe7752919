package main

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/atomicfile"
)

// learnedCoordinators is the file in which a worker remembers the coordinators that it has learned
// from a leader.
type learnedCoordinators struct {
	Configured []string `json:"configured"` // --coordinators at that time, sorted
	Learned    []string `json:"learned"`
}

// recallCoordinators returns the addresses in a worker's directory, and a function that replaces
// them. It discards them if --coordinators has changed: the worker may belong to another cluster.
func recallCoordinators(dir string, configured []string, log *slog.Logger) (learned []string, remember func([]string)) {
	path := filepath.Join(dir, "coordinators.json")
	configured = slices.Sorted(slices.Values(configured))
	remember = func(learned []string) {
		log.Info("the coordinators beyond --coordinators have changed", "addresses", learned)
		text, _ := json.Marshal(learnedCoordinators{configured, learned}) // texts always have JSON
		if err := atomicfile.WriteFile(path, text, 0o666); err != nil {
			log.Warn("cannot remember the coordinators; update --coordinators before the next start", "error", err)
		}
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, remember
	}
	var file learnedCoordinators
	if err == nil {
		err = json.Unmarshal(text, &file)
	}
	if err == nil && slices.Equal(file.Configured, configured) {
		return file.Learned, remember
	}
	err = errors.Join(err, os.Remove(path))
	if err != nil {
		log.Warn("ignoring the coordinators that this worker has learned", "file", path, "error", err)
	}
	return nil, remember
}
