// Package kept records in a store which of its runs people keep.
//
// A cluster forgets old jobs, and a restore takes it back in time, so its record of a kept job is
// not enough to stop a deletion. Each keeper therefore has a file of its own in the store, called a
// mark: the leader writes one for a kept job, and `checkpoint keep` one for a run. A mark goes only
// when a person asks for that, and never because a cluster does not know of it.
package kept

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"

	"github.com/ringleader-dev/ringleader/internal/object"
)

// Dir is the folder of the marks in a store.
const Dir = "marks"

const maxSize = 1 << 20

var markName = regexp.MustCompile(`^` + Dir + `/kept-(?:(job-[a-z0-9]+)|run-\d+)\.json$`)

// Mark is the content of a file in Dir. Later versions may add fields.
type Mark struct {
	Run int `json:"run,omitempty"` // which pruning spares; 0: unknown
	// Checkpoints are directories that retention spares. Pruning spares their whole runs.
	Checkpoints []string `json:"checkpoints,omitempty"`
}

// NameJob returns the name of the mark of the job with an id.
func NameJob(id string) string { return Dir + "/kept-" + id + ".json" }

// NameRun returns the name of the mark that `checkpoint keep` gives a run.
func NameRun(number int) string { return fmt.Sprintf("%s/kept-run-%d.json", Dir, number) }

// IsMark reports whether a file of a store is a mark.
func IsMark(name string) bool { return markName.MatchString(name) }

// Write stores a mark, and replaces one of the same name.
func Write(ctx context.Context, store object.Store, name string, m Mark) error {
	text, _ := json.Marshal(m) // numbers and texts always have JSON
	return object.Write(ctx, store, name, append(text, '\n'), false)
}

// Found is a mark in a store.
type Found struct {
	Mark
	Name string
	Job  string // empty: the mark is no job's
	// Problem says why the mark cannot be read. It may then stand for any run.
	Problem error
}

// Explain says why a mark prevents a deletion.
func (f Found) Explain() string {
	switch {
	case f.Problem != nil:
		return fmt.Sprintf("a mark that cannot be read may keep it (%v); repair or remove %s", f.Problem, f.Name)
	case f.Job != "":
		return f.Job + " is kept"
	}
	return fmt.Sprintf("run %d is kept", f.Run)
}

// Read returns the marks of a store. It fails if the store cannot be listed, or does not answer.
func Read[I ~object.Info](ctx context.Context, store object.Lister[I]) (marks []Found, _ error) {
	files, err := store.List(ctx, Dir+"/")
	if err != nil {
		return nil, fmt.Errorf("list the marks of kept runs: %w", err)
	}
	for _, file := range files {
		match := markName.FindStringSubmatch(object.Info(file).Name)
		if match == nil {
			continue
		}
		f := Found{Name: match[0], Job: match[1]}
		f.Mark, f.Problem = readMark(ctx, store, f.Name)
		if errors.Is(f.Problem, object.ErrUnavailable) {
			return nil, f.Problem
		}
		marks = append(marks, f)
	}
	return marks, nil
}

func readMark(ctx context.Context, store object.Store, name string) (m Mark, _ error) {
	text, err := object.Read(ctx, store, name, maxSize)
	if err != nil {
		return Mark{}, err
	}
	if json.Unmarshal(text, &m) != nil || m.Run < 1 && len(m.Checkpoints) == 0 {
		return Mark{}, fmt.Errorf("%w: expected a JSON object with run or checkpoints", object.ErrCorrupt)
	}
	return m, nil
}

// WriteBeside is Write for a caller that has not seen the store. It refuses one without a
// checkpoint, which may be the empty folder of a disk that is not mounted.
func WriteBeside[I ~object.Info](ctx context.Context, store object.Lister[I], name string, m Mark) error {
	files, err := store.List(ctx, "step-")
	if err != nil {
		return err
	}
	if len(files) == 0 {
		return fmt.Errorf("find a checkpoint in %s: %w", store.URL(), object.ErrNotExist)
	}
	return Write(ctx, store, name, m)
}

// WarnOfStore says what it means that the mark of a job could not be written, or removed.
func WarnOfStore(isKept bool, why string) string {
	if isKept {
		return "only the cluster knows that the job is kept, because its store cannot be marked: " + why
	}
	return "the store may still mark the job as kept: " + why
}
