package program

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/outputs"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// outputCall finds and keeps the files that one call of evaluate writes: in the folder that it gets
// as its parameter outputs, and in the folder outputs of its project.
type outputCall struct {
	folders *folders
	folder  string // in folders.own; Python creates it if evaluate has the parameter

	before    fileStamps // of the folder outputs in the working directory
	beforeErr error

	files  map[string]outputFile // by name
	order  []string              // in which they count towards the limits
	notes  []string
	unread []string // why whole folders are not kept

	isShared     bool  // other workers may be storing outputs too
	storeErr     error // of keepFiles
	hasLostOlder bool  // keepFiles has removed older outputs of the same run

	mu      sync.Mutex         // of dropped
	dropped map[error][]string // names by reason
}

// outputFile is a file that evaluate has written.
type outputFile struct {
	root *os.Root
	path string
	fileStamp
}

// Why a file is not kept.
var (
	errOutputName  = errors.New("want " + outputs.NameRule)
	errOutputLimit = fmt.Errorf("a job keeps at most %d files and %s", outputs.MaxFiles, printable.Bytes(outputs.MaxBytes))
	errOutputTaken = errors.New("the store has a file of this name that no job has written; want another name, or that file removed")
	errFailed      = errors.New("evaluate has failed, so they may be incomplete")
)

func skipNothing(string) bool { return false }

// beginCall prepares a call of evaluate. The caller calls findWritten when evaluate has returned,
// and then close.
func (f *folders) beginCall() *outputCall {
	c := f.newCall(fmt.Sprint(callPrefix, f.calls.Add(1)))
	if f.work != nil {
		c.before, c.beforeErr = scanFolder(f.work, outputs.Dir, isBytecode)
	}
	return c
}

func (f *folders) newCall(folder string) *outputCall {
	return &outputCall{folders: f, folder: folder, files: map[string]outputFile{}, dropped: map[error][]string{}}
}

// path returns the value of evaluate's parameter outputs.
func (c *outputCall) path() string {
	path, _ := filepath.Abs(filepath.Join(c.folders.scratch.Path, c.folder)) // it has been opened
	return path
}

func (c *outputCall) close() { _ = c.folders.own.RemoveAll(c.folder) } // Close tries again

// findWritten looks for the files that evaluate has written.
func (c *outputCall) findWritten() {
	f := c.folders
	given, err := scanFolder(f.own, c.folder, skipNothing)
	if err != nil {
		c.dropFolder("the folder of outputs", err)
	}
	c.addFiles(f.own, c.folder, given, given.listChanged(nil))
	if f.work == nil {
		return
	}
	now, err := scanFolder(f.work, outputs.Dir, isBytecode)
	if err == nil {
		err = c.beforeErr
	}
	switch changed := now.listChanged(c.before); {
	case !f.hasProject && err == nil && len(changed) > 0: // other jobs may write there too
		c.notes = append(c.notes, "outputs/ in the worker's working directory is not kept; "+
			"want a parameter outputs of evaluate, which is a folder that the job keeps, or what.program.project")
	case !f.hasProject:
	case err != nil:
		c.dropFolder("the project's folder outputs", err)
	default:
		c.addFiles(f.work, outputs.Dir, now, changed)
		f.markKnown(now, changed)
	}
}

func (c *outputCall) addFiles(root *os.Root, folder string, stamps fileStamps, names []string) {
	for _, name := range names {
		if _, found := c.files[name]; !found {
			c.files[name], c.order = outputFile{root, folder + "/" + name, stamps[name]}, append(c.order, name)
		}
	}
}

// hideNames gives the files whose names have a secret other names.
func (c *outputCall) hideNames(r *printable.Redactor) {
	hidden, files := hideInNames(r, c.order), map[string]outputFile{}
	for i, name := range hidden {
		files[name] = c.files[c.order[i]]
	}
	c.order, c.files = hidden, files
}

func (c *outputCall) dropFiles(reason error, names ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(names) > 0 {
		c.dropped[reason] = append(c.dropped[reason], names...)
	}
}

func (c *outputCall) dropFolder(folder string, reason error) {
	c.unread = append(c.unread, folder+" is not kept: "+reason.Error())
}

// chooseFiles returns the files that fit into the limits, and drops the others.
func (c *outputCall) chooseFiles() (chosen []string) {
	var size int64
	for _, name := range c.order {
		switch f := c.files[name]; {
		case !outputs.IsName(name):
			c.dropFiles(errOutputName, name)
		case f.kind.IsDir():
			c.dropFiles(errUnreadable, name)
		case !f.kind.IsRegular():
			c.dropFiles(errNotRegular, name)
		case len(chosen) == outputs.MaxFiles || f.size > outputs.MaxBytes-size:
			c.dropFiles(errOutputLimit, name)
		default:
			chosen, size = append(chosen, name), size+f.size
		}
	}
	return chosen
}

// uploadsAtOnce hides the latency of a store behind small files.
const uploadsAtOnce = 8

// storeUser is training.Host.UseStore.
type storeUser = func(ctx context.Context, do func(context.Context, checkpoints.Store) error) error

// keepFiles stores the files that evaluate has written. It returns a summary for the job's history,
// or "" if there are no files.
func (c *outputCall) keepFiles(ctx context.Context, useStore storeUser, run int) string {
	if len(c.order) == 0 {
		return ""
	}
	chosen := c.chooseFiles()
	var done sync.Map // by name: nil, or the reason to drop the file
	var removed []string
	err := useStore(ctx, func(ctx context.Context, store checkpoints.Store) error {
		if !c.isShared {
			outputs.Sweep(ctx, store)
		}
		origins, err := outputs.ReadOrigins(ctx, store)
		if err != nil {
			return err
		}
		replaced := slices.DeleteFunc(slices.Clone(chosen), func(name string) bool { return !origins.MayReplace(name) })
		update, err := outputs.BeginUpdate(ctx, store, run, replaced)
		if err != nil {
			return err
		}
		uploads, uploading := errgroup.WithContext(ctx)
		uploads.SetLimit(uploadsAtOnce)
		for _, name := range chosen {
			if !origins.MayReplace(name) {
				done.Store(name, errOutputTaken)
			} else if _, found := done.Load(name); !found { // in an earlier attempt
				uploads.Go(func() error {
					reason, err := c.files[name].putFile(uploading, store, name)
					if err == nil {
						done.Store(name, reason)
					}
					return err
				})
			}
		}
		if err = uploads.Wait(); err == nil {
			removed, err = outputs.Trim(ctx, store, func(name string) bool { _, found := done.Load(name); return found })
		}
		c.hasLostOlder = c.hasLostOlder || slices.ContainsFunc(removed, update.IsOfRun)
		sizes := map[string]int64{}
		for _, name := range replaced {
			if reason, found := done.Load(name); found && reason == nil {
				sizes[name] = c.files[name].size
			}
		}
		return cmp.Or(err, update.Finish(ctx, sizes, removed))
	})
	c.storeErr = err
	kept, size := 0, int64(0)
	for _, name := range chosen {
		switch reason, found := done.Load(name); {
		case !found:
			c.dropFiles(err, name)
		case reason != nil:
			c.dropFiles(reason.(error), name)
		default:
			kept, size = kept+1, size+c.files[name].size
		}
	}
	if len(removed) > 0 {
		c.notes = append(c.notes, "the oldest outputs are removed to make room for new ones: "+errOutputLimit.Error())
	} else if err != nil && len(c.dropped[err]) == 0 {
		c.notes = append(c.notes, "keep outputs: "+err.Error())
	}
	if kept < len(c.order) {
		return fmt.Sprintf("kept %d of %d outputs (%s)", kept, len(c.order), printable.Bytes(size))
	} else if kept == 1 {
		return fmt.Sprintf("kept 1 output (%s)", printable.Bytes(size))
	}
	return fmt.Sprintf("kept %d outputs (%s)", kept, printable.Bytes(size))
}

// putFile stores the file. It returns a reason if the file is to blame, and an error of the store.
func (f outputFile) putFile(ctx context.Context, store checkpoints.Store, name string) (reason, err error) {
	body, reason := openWritten(f.root, f.path, f.fileStamp)
	if reason != nil {
		return reason, nil
	}
	defer body.file.Close()
	if err = outputs.Put(ctx, store, name, body, f.size); err != nil && body.hasChanged() {
		return errChanging, nil
	}
	return nil, err
}

// listNotes returns what the user should know about the files that are not kept.
func (c *outputCall) listNotes() []string {
	return slices.Concat(c.notes, c.explainDropped(func(error) bool { return true }))
}

// listObjections returns an objection if the content of a file is lost. A link or a pipe has none,
// and the outputs of an earlier run in the store are there to be replaced.
func (c *outputCall) listObjections() []objection.Objection {
	reasons := c.explainDropped(func(reason error) bool { return reason != errNotRegular && reason != errFailed })
	// Only the hooks' files count here, because they are part of the state. A fast gang skips
	// evaluations, so the number of their files must not decide whether a job succeeds.
	if c.hasLostOlder && c.isShared {
		reasons = append(reasons, "the run's oldest outputs have been removed: "+errOutputLimit.Error())
	}
	if len(reasons) == 0 {
		return nil
	}
	return []objection.Objection{objection.LostOutputs.Object(strings.Join(reasons, "; "), "correct that, or write them to a path of your own")}
}

func (c *outputCall) explainDropped(counts func(reason error) bool) []string {
	texts := slices.Clone(c.unread)
	byText := func(a, b error) int { return strings.Compare(a.Error(), b.Error()) }
	for _, reason := range slices.SortedFunc(maps.Keys(c.dropped), byText) {
		if counts(reason) {
			texts = append(texts, fmt.Sprintf("outputs that are not kept: %s: %v", printable.QuoteNames(c.dropped[reason]), reason))
		}
	}
	return texts
}
