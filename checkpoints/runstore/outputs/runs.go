package outputs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	"github.com/ringleader-dev/ringleader/internal/object"
)

// RunsName is the file of a store that records which run has written each output. It lies in
// checkpoints.PartsFolder, because coordinators of all versions relay that folder, and because a
// file in Dir would be an output itself.
const RunsName = "parts/outputs.json"

const (
	maxRunsBytes = 16 << 20
	unknownRun   = 0
	firstRun     = 1
)

// mark says which run has written an output.
type mark struct {
	// Run is unknownRun while a different run replaces the file, so a writer that dies in between
	// leaves no false record.
	Run int `json:"run"`
	// Size shows if the file has been replaced since. People and older workers write no marks.
	Size int64 `json:"size"`
	// Serial counts the updates of the store's outputs. Unlike the file's time, it tells the oldest
	// outputs in a copy of the store too. It is 0 before version 0.14.
	Serial int64 `json:"serial,omitempty"`
}

// marks is the content of RunsName. Later versions may add fields.
type marks struct {
	Files map[string]mark `json:"files"`
}

func readMarks(ctx context.Context, store object.Store) (marks, error) {
	none := marks{Files: map[string]mark{}}
	text, err := object.ReadOptional(ctx, store, RunsName, maxRunsBytes)
	if errors.Is(err, object.ErrNotExist) {
		return none, nil
	} else if err != nil {
		return none, err
	}
	var m marks
	if json.Unmarshal(text, &m) != nil || m.Files == nil {
		return none, fmt.Errorf("read %s: %w", RunsName, object.ErrCorrupt)
	}
	return m, nil
}

// Update records the run of the outputs that one evaluation stores.
type Update struct {
	store  object.Store
	run    int
	marks  marks
	stored map[string]mark // as the store has them
}

// BeginUpdate must precede the Put of some outputs. For the run 0, which is unknown, the update
// records nothing.
func BeginUpdate[I ~object.Info](ctx context.Context, store object.Lister[I], run int, names []string) (*Update, error) {
	u := &Update{store: store, run: run}
	if run == unknownRun {
		return u, nil
	}
	var err error
	u.marks, err = readMarks(ctx, store)
	u.stored = maps.Clone(u.marks.Files)
	if errors.Is(err, object.ErrCorrupt) || errors.Is(err, object.ErrDenied) {
		// Begin a new record, in which the writers of the present files are unknown.
		files, _ := List(ctx, store) // the permission to list is optional
		for _, f := range files {
			u.marks.Files[f.Name] = mark{Run: unknownRun}
		}
	} else if err != nil {
		return nil, err
	}
	for _, name := range names {
		switch m, isMarked := u.marks.Files[name]; {
		case !isMarked && run == firstRun: // no earlier run can have left the file
			u.marks.Files[name] = mark{Run: run}
		case m.Run != run:
			u.marks.Files[name] = mark{Run: unknownRun}
		}
	}
	return u, u.save(ctx)
}

// IsOfRun reports whether the store records that the update's own run has written an output. Call
// it before Finish.
func (u *Update) IsOfRun(name string) bool {
	return u.run != unknownRun && u.marks.Files[name].Run == u.run
}

// Finish records the sizes of the stored outputs, and forgets those that Trim has removed.
func (u *Update) Finish(ctx context.Context, sizes map[string]int64, removed []string) error {
	if u.run == unknownRun {
		return nil
	}
	var last int64
	for _, m := range u.marks.Files {
		last = max(last, m.Serial)
	}
	for name, size := range sizes {
		u.marks.Files[name] = mark{Run: u.run, Size: size, Serial: last + 1}
	}
	for _, name := range removed {
		delete(u.marks.Files, name)
	}
	return u.save(ctx)
}

func (u *Update) save(ctx context.Context) error {
	if maps.Equal(u.stored, u.marks.Files) {
		return nil
	}
	text, err := json.Marshal(u.marks)
	if err != nil {
		return err
	}
	u.stored = maps.Clone(u.marks.Files)
	return object.Write(ctx, u.store, RunsName, append(text, '\n'), false)
}

// ListOfRun is List with a warning on each file that a different run has written, or may have. A
// file without a mark counts for every run, and so do all files for the run 0.
func ListOfRun[I ~object.Info](ctx context.Context, store object.Lister[I], run int) ([]File, error) {
	files, err := List(ctx, store)
	if err != nil || len(files) == 0 || run == unknownRun {
		return files, err
	}
	recorded, unread := readMarks(ctx, store)
	for i, f := range files {
		m, isMarked := recorded.Files[f.Name]
		files[i].IsOfOtherRun = m.Run != unknownRun && m.Run != run
		switch {
		case unread != nil:
			files[i].Warning = fmt.Sprintf("possibly written by a different run: %v", unread)
		case !isMarked:
		case m.Run == unknownRun:
			files[i].Warning = "possibly written by a different run"
		case m.Run != run && m.Size == f.Size:
			files[i].Warning = fmt.Sprintf("written by a different run (run %d, not run %d)", m.Run, run)
		case m.Run != run:
			files[i].Warning = fmt.Sprintf("possibly written by a different run (run %d, not run %d)", m.Run, run)
		case f.Size < m.Size:
			files[i].Warning = fmt.Sprintf("shorter than the %d bytes that the run has recorded", m.Size)
		}
	}
	return files, nil
}
