package checkpoints

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/inputs"
)

// WrittenPrefix begins the names of the objects in which a store has its Written files. Each
// process that loads the program has one object, so no two processes write the same.
const WrittenPrefix = PartsFolder + "/written-"

// WrittenFile is a file that a program has written, as it has left it.
type WrittenFile struct {
	Name   string `json:"name"` // as in objections
	Size   int64  `json:"size"`
	Blocks string `json:"blocks"` // see DataFile; empty: the file did not exist
	// IsResult says that evaluate or a hook has written it. Otherwise it may be a cache.
	IsResult bool `json:"is_result"`
}

// Written lists the files that a job has written, in any process. Those are not its inputs: a cache
// may hold a time, and a best score changes while the job runs. But they may still change its
// training, so Excuse lets one differ only if the first step does not.
type Written []WrittenFile

// ReadWritten returns the files that the jobs of a store have written. It skips a damaged list.
func ReadWritten(ctx context.Context, store Store) (all Written, _ error) {
	lists, err := store.List(ctx, WrittenPrefix)
	if err != nil {
		return nil, err
	}
	for _, list := range lists {
		files, err := readWrittenList(ctx, store, list.Name)
		if err != nil {
			return nil, err
		}
		all = append(all, files...)
	}
	return all, nil
}

func readWrittenList(ctx context.Context, store Store, name string) (files Written, _ error) {
	text, err := object.ReadOptional(ctx, store, name, maxSmall)
	if err != nil && !errors.Is(err, ErrNotExist) && !IsDamage(err) {
		return nil, err
	}
	if json.Unmarshal(text, &files) != nil {
		return nil, nil
	}
	return files, nil
}

func writeWrittenList(ctx context.Context, store Store, name string, files Written) error {
	text, err := encodeJSON("written files", files)
	if err != nil {
		return err
	}
	return WriteObject(ctx, store, name, text, false)
}

// ListNames returns each name once.
func (w Written) ListNames() []string {
	names := []string{}
	for _, f := range w {
		names = append(names, f.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Excuse removes the objections to files that the job has written. was and now are the openings of
// the program that the objections compare. A finished run has no step left in which a change could
// show, so this machine must have its files as it has left them.
func (w Written) Excuse(found []objection.Objection, was, now *job.Program, isFinished bool) []objection.Objection {
	alike := inputs.CompareTraining(was, now)
	byObjection := map[string]Written{}
	for _, f := range w {
		name := objection.File.Name(f.Name)
		byObjection[name] = append(byObjection[name], f)
	}
	return slices.DeleteFunc(found, func(o objection.Objection) bool {
		versions := byObjection[o.Name]
		if len(versions) == 0 || !alike.FirstStep {
			return false
		}
		// A result changes the values that only report it. An outdated cache must change none.
		isResult := slices.ContainsFunc(versions, func(f WrittenFile) bool { return f.IsResult })
		return (isResult || alike.Values) && (!isFinished || versions.includesDisk(now))
	})
}

// DropChanges removes the changes of the files that the job has written.
func (w Written) DropChanges(changes []DataChange, p *job.Program) []DataChange {
	names := w.ListNames()
	return slices.DeleteFunc(changes, func(c DataChange) bool { return slices.Contains(names, p.NameFile(c.Now.Path)) })
}

// includesDisk tells whether one of the versions of a file is that on this machine's disk, or
// whether the disk has none.
func (w Written) includesDisk(p *job.Program) bool {
	path := w[0].Name
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(p.File), path)
	}
	now, exists := DataFile{Path: path, Blocks: "wanted"}.DescribeOnDisk()
	return !exists || slices.ContainsFunc(w, func(f WrittenFile) bool { return f.Size == now.Size && f.Blocks == now.Blocks })
}

// maxShared bounds a shared list, since some programs give their outputs new names in each job.
const maxShared = 1000

// nameShared names the shared list of the program at a path.
func nameShared(program string) string {
	return fmt.Sprintf("written-%.16x.json", sha256.Sum256([]byte(program)))
}

// ReadShared returns the files that any of a person's jobs with the program at a path has written:
// the jobs of a sweep share a best score, and a worker keeps a cache from one job to the next. The
// store is her folder of projects. A damaged list counts as empty.
func ReadShared(ctx context.Context, store Store, program string) (Written, error) {
	return readWrittenList(ctx, store, nameShared(program))
}

// Share adds files to the list of ReadShared. If two workers race, the files of one may be missing
// until it shares them again.
func (w Written) Share(ctx context.Context, store Store, program string) error {
	shared, err := ReadShared(ctx, store, program)
	before := len(shared)
	for _, f := range w {
		if f = (WrittenFile{Name: f.Name, IsResult: f.IsResult}); !slices.Contains(shared, f) {
			shared = append(shared, f)
		}
	}
	if err != nil || len(shared) == before {
		return err
	}
	return writeWrittenList(ctx, store, nameShared(program), shared[max(0, len(shared)-maxShared):])
}

// WrittenRecorder keeps the list of one process in a store. The zero value is ready for use.
type WrittenRecorder struct {
	mu     sync.Mutex
	name   string
	files  Written
	isKept bool
}

// Record adds files, or updates the ones that it has. The next call retries a failed write.
func (r *WrittenRecorder) Record(ctx context.Context, store Store, files Written) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range files {
		at := slices.IndexFunc(r.files, func(old WrittenFile) bool { return old.Name == f.Name })
		if at < 0 {
			r.files, r.isKept = append(r.files, f), false
		} else if f.IsResult = f.IsResult || r.files[at].IsResult; f != r.files[at] {
			r.files[at], r.isKept = f, false
		}
	}
	if r.isKept || len(r.files) == 0 {
		return nil
	}
	if r.name == "" {
		r.name = WrittenPrefix + strings.ToLower(rand.Text()) + ".json"
	}
	err := writeWrittenList(ctx, store, r.name, r.files)
	r.isKept = err == nil
	return err
}
