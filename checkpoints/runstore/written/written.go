// Package written records which files of a store a job has written, so that nothing else is removed
// with the job.
//
// Each worker of a job has lists of its own in the folder Dir, and stores an entry there before it
// writes the file. So no crash leaves a file of the job that no list has. See
// checkpoints/DESIGN.md for the reasons.
package written

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader/internal/object"
)

// Dir is the folder of the lists in a store.
const Dir = "written"

// CurvesDir is curves.Dir, which this package cannot import.
const CurvesDir = "metrics"

const (
	// entriesInList is the size at which a Writer begins a new list, since it rewrites the newest
	// one for each entry.
	entriesInList = 256
	maxListBytes  = 16 << 20
)

// list is the content of a file in Dir. Later versions may add fields.
type list struct {
	Job   string   `json:"job"`
	Files []string `json:"files"`
	// Time is when the list was stored, by the worker's clock. It is missing before version 0.14.
	Time time.Time `json:"time,omitzero"`
}

var (
	listName  = regexp.MustCompile(`^` + Dir + `/list-[A-Z2-7]{26}\.json$`)
	curveName = regexp.MustCompile(`^` + CurvesDir + `/events\.out\.tfevents\.(\d{10})\.generation-\d+\.step-\d+$`)
)

// IsList reports whether a file of a store is a list.
func IsList(name string) bool { return listName.MatchString(name) }

// IsCurve reports whether a file of a store has a name of package curves. Each run that has made a
// step leaves such a file, and no later run replaces it. So one that no list has shows that an
// earlier version has trained in the store.
func IsCurve(name string) bool { return curveName.MatchString(name) }

// TimeOfCurve returns the time in the name of a file of curves, and the zero time for other names.
func TimeOfCurve(name string) time.Time {
	match := curveName.FindStringSubmatch(name)
	if match == nil {
		return time.Time{}
	}
	seconds, _ := strconv.ParseInt(match[1], 10, 64) // ten digits always fit
	return time.Unix(seconds, 0)
}

// entryOf returns what a list has for a file. A checkpoint has one entry. People choose the names
// of outputs and may replace one, so their entries have the size too.
func entryOf(name string, size int64) string {
	switch folder, _, _ := strings.Cut(name, "/"); {
	case strings.HasPrefix(folder, "step-"):
		return folder + "/"
	case folder == "outputs":
		return fmt.Sprint(name, " ", size)
	}
	return name
}

// Writer makes the lists of one job in one process. Several goroutines may use it.
type Writer struct {
	job  string
	turn chan struct{} // has a value while a list is being stored

	mu     sync.Mutex
	stored map[string]bool // by entry; false: it waits in open
	open   []string        // the entries of the newest list
	name   string          // of the newest list
}

// NewWriter returns a Writer for the job with an id.
func NewWriter(job string) *Writer {
	return &Writer{job: job, turn: make(chan struct{}, 1), stored: map[string]bool{}, name: newListName()}
}

func newListName() string { return Dir + "/list-" + rand.Text()[:26] + ".json" }

// Job returns the id of the job.
func (w *Writer) Job() string { return w.job }

// Announce returns nil when a list in the store has a file that the job is about to write. Calls
// that wait at the same time share one request.
func (w *Writer) Announce(ctx context.Context, store object.Store, name string, size int64) error {
	entry := entryOf(name, size)
	if w.addEntry(entry) {
		return nil
	}
	select {
	case w.turn <- struct{}{}:
		defer func() { <-w.turn }()
	case <-ctx.Done():
		return fmt.Errorf("put %s: %w: %w", name, object.ErrUnavailable, ctx.Err())
	}
	if w.addEntry(entry) {
		return nil
	}
	return w.storeList(ctx, store)
}

// Begin returns nil when the store has a list of the job, which may name no file yet.
func (w *Writer) Begin(ctx context.Context, store object.Store) error {
	return w.Announce(ctx, store, Dir, 0)
}

// addEntry adds an entry to the newest list unless it is known, and reports whether it is stored.
func (w *Writer) addEntry(entry string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	stored, known := w.stored[entry]
	if !known {
		w.stored[entry], w.open = false, append(w.open, entry)
	}
	return stored
}

// storeList stores the newest list. The caller has the turn.
func (w *Writer) storeList(ctx context.Context, store object.Store) error {
	w.mu.Lock()
	name, entries := w.name, slices.Clone(w.open)
	w.mu.Unlock()
	text, err := json.Marshal(list{w.job, entries, time.Now().UTC()})
	if err == nil {
		err = object.Write(ctx, store, name, append(text, '\n'), false)
	}
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, entry := range entries {
		w.stored[entry] = true
	}
	if len(entries) >= entriesInList {
		w.name, w.open = newListName(), w.open[len(entries):]
	}
	return nil
}

// Lists is what the lists of a store say.
type Lists struct {
	writers map[string][]string  // by entry or list: the jobs that have written it
	jobs    map[string]time.Time // see LastWrite
}

// Read reads the lists of a store. The error wraps object.ErrCorrupt if one is damaged.
func Read[I ~object.Info](ctx context.Context, store object.Lister[I]) (Lists, error) {
	l := Lists{map[string][]string{}, map[string]time.Time{}}
	files, err := store.List(ctx, Dir+"/")
	if err != nil {
		return l, err
	}
	for _, f := range files {
		name := object.Info(f).Name
		if !IsList(name) {
			continue
		}
		text, err := object.Read(ctx, store, name, maxListBytes)
		if errors.Is(err, object.ErrNotExist) && !errors.Is(err, object.ErrDenied) {
			continue // it has just been removed
		} else if err != nil {
			return l, err
		}
		var content list
		if json.Unmarshal(text, &content) != nil || content.Job == "" {
			return l, fmt.Errorf("read %s: %w: want a JSON object with job and files", name, object.ErrCorrupt)
		}
		l.noteWrite(content.Job, content.Time)
		for _, entry := range append(content.Files, name) {
			if content.Time.IsZero() {
				l.noteWrite(content.Job, TimeOfCurve(entry))
			}
			if !slices.Contains(l.writers[entry], content.Job) {
				l.writers[entry] = append(l.writers[entry], content.Job)
			}
		}
	}
	return l, nil
}

func (l Lists) noteWrite(id string, at time.Time) {
	if !at.Before(l.jobs[id]) {
		l.jobs[id] = at
	}
}

// LastWrite returns when a job has last announced a file, as its lists record it. It is the zero
// time if they do not tell.
func (l Lists) LastWrite(id string) time.Time { return l.jobs[id] }

// Writers returns the ids of the jobs that have written a file, or a list.
func (l Lists) Writers(name string, size int64) []string { return l.writers[entryOf(name, size)] }

// HasJob reports whether a job has a list.
func (l Lists) HasJob(id string) bool {
	_, has := l.jobs[id]
	return has
}

// IsEmpty reports whether the store has no list.
func (l Lists) IsEmpty() bool { return len(l.jobs) == 0 }

// ListJobs returns the ids of the jobs that have a list, sorted.
func (l Lists) ListJobs() []string { return slices.Sorted(maps.Keys(l.jobs)) }
