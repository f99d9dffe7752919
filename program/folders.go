package program

import (
	"fmt"
	"maps"
	"os"
	"path"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader/checkpoints/runstore/outputs"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/scratch"
)

// folders are the places where an opened program writes.
type folders struct {
	// own has a new folder for each call of evaluate, which is the value of its parameter outputs.
	own     *os.Root
	scratch *scratch.Dir // of own
	calls   atomic.Int64

	// work is the program's working directory: its project, or else that of this process. It is nil
	// if that cannot be read.
	work       *os.Root
	hasProject bool
	isCopy     bool // the project is unpacked, and removed in the end

	mu sync.Mutex // of the fields below
	// the files that came with the project, that are kept, or that a note has named
	known, knownOwn fileStamps
	hasNamed        bool            // a note has named dropped files
	noted           map[string]bool // texts about outputs
}

// openFolders adds a folder to those that the program may write to. The project must be complete.
func openFolders(o *Options) (_ *folders, err error) {
	w := &o.What.Program
	f := &folders{hasProject: w.Project != "", isCopy: w.Archive != "", known: fileStamps{}, noted: map[string]bool{}}
	if f.scratch, err = o.Sandbox.NewFolder(); err != nil {
		return nil, fmt.Errorf("make a folder for outputs: %w", err)
	}
	if err = o.Sandbox.Chown(f.scratch.Path); err == nil {
		f.own, err = os.OpenRoot(f.scratch.Path)
	}
	if err != nil {
		_ = f.scratch.Remove()
		return nil, fmt.Errorf("make a folder for outputs: %w", err)
	}
	o.access.Write = append(o.access.Write, f.scratch.Path)
	o.scratch = path.Join(f.scratch.Path, callPrefix+"script") // no note names what it has
	if f.work, _ = os.OpenRoot(path.Clean(w.Project)); f.work != nil && f.isCopy {
		files, _ := scanFolder(f.work, ".", isBytecode) // nameDropped reports the error
		maps.Copy(f.known, files)
	}
	return f, nil
}

func (f *folders) close() {
	if f.work != nil {
		f.work.Close()
	}
	f.own.Close()
	_ = f.scratch.Remove() // the next folder's creation removes what stays
}

func isBytecode(name string) bool { return path.Base(name) == "__pycache__" }

// callPrefix begins the names of the folders in own.
const callPrefix = outputs.Dir + "-"

// nameDropped returns a note about the files that the program has written and that no one keeps, or
// "" if it has none. It names each file once. Before the end of the job it gives at most one note,
// since a program may write a file in each step.
func (f *folders) nameDropped(isEnd bool) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hasNamed && !isEnd {
		return ""
	}
	var names []string
	if f.work != nil && f.isCopy {
		files, err := scanFolder(f.work, ".", isBytecode)
		if err != nil {
			f.hasNamed = true
			return fmt.Sprintf("what the program has written to its project's folder is dropped, and cannot be listed: %v", err)
		}
		for _, name := range files.listChanged(f.known) {
			if f.known[name] != namedStamp {
				names, f.known[name] = append(names, name), namedStamp
			}
		}
	}
	beside, _ := scanFolder(f.own, ".", func(name string) bool { return strings.HasPrefix(name, callPrefix) })
	for _, name := range beside.listChanged(nil) {
		if _, named := f.knownOwn[name]; !named {
			names = append(names, outputs.Dir+"/../"+name)
		}
	}
	if f.knownOwn = beside; len(names) == 0 {
		return ""
	}
	f.hasNamed = true
	return "the program has written " + printable.QuoteNames(names) + ", which the job drops; it keeps only what evaluate writes to its folder of outputs"
}

// namedStamp stands for a file that a note has named.
var namedStamp = fileStamp{size: -1}

// markKnown leaves files of the project's folder of outputs out of the notes about dropped files.
func (f *folders) markKnown(files fileStamps, names []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, name := range names {
		f.known[outputs.Dir+"/"+name] = files[name]
	}
}

// maxOutputNotes is how many texts about outputs become notes. The job's log has the others.
const maxOutputNotes = 12

// admitNote reports whether a text about outputs may be a note.
func (f *folders) admitNote(text string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.noted) < maxOutputNotes {
		f.noted[text] = true
	}
	return f.noted[text]
}
