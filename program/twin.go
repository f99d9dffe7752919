package program

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"reflect"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/internal/project"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// opening is what a Lender keeps of the program with which the command has opened the job.
type opening struct {
	options  Options   // with the program's environment and its stored files
	loadedAt time.Time // see Description
	// isCloned is true if workers get clones. Otherwise they get only interpreters at the gate.
	isCloned bool
	sharing  pyproc.Sharing // see Description
	releases []func()       // of the environment and the folders
}

// template is a loader whose clones workers get.
type template struct {
	*Program
	isExclusive bool // see pyproc.Sharing; only one clone may be made
	isSpent     bool // no further clone will be made
	clones      int  // that are lent
}

// closeIfUnused ends a loader that is of no further use. It may hold a port, a lock or much memory,
// which a worker that loads the program itself then needs.
func (t *template) closeIfUnused() {
	if t.isSpent && t.clones == 0 && t.Program != nil {
		t.Close()
		t.Program = nil
	}
}

// spend ends the cloning of a template, which may be nil.
func (t *template) spend() {
	if t != nil {
		t.isSpent = true
		t.closeIfUnused()
	}
}

// loadedProgram is what a worker learns about a clone, instead of inspecting it again.
type loadedProgram struct {
	Description Description
	Notes       []string // for the job's history

	// The fields that the JSON of a Description lacks.
	Examples   int
	Joint      bool
	Served     []string
	Inspection time.Duration
	Uncompiled map[string]int

	firstFile  *os.File // see Description
	firstBytes int
}

// keepOpening takes over the command's program. Its loader ends at once unless a worker will get
// a clone of it, so that the twin of a single worker has all of the memory.
func (l *Lender) keepOpening(p *Program) {
	l.opening = &opening{options: p.options, loadedAt: p.loadedAt, releases: p.releases}
	l.opening.options.Copy = cmp.Or(p.Copy, p.options.Copy)
	p.releases = nil
	if p.sharing != nil {
		l.opening.isCloned = !p.sharing.NeedsJob
		l.opening.sharing = *p.sharing
	}
	if !l.opening.isCloned || l.seats.Workers+l.seats.Joiners < 2 {
		p.Close()
		return
	}
	_ = unix.Munmap(p.first) // workers get the twin's
	p.first = nil
	l.first = &template{Program: p}
}

// describeSharing returns Description.sharing.
func (l loader) describeSharing(ctx context.Context) *pyproc.Sharing {
	var sharing pyproc.Sharing
	if l.call(ctx, pyproc.SharingRequest{}, &sharing) != nil {
		return nil
	}
	sharing.Written -= l.opener.CountPrinted()
	return &sharing
}

// dropOpening undoes keepOpening and Serve. No loan may be running.
func (l *Lender) dropOpening() {
	l.first.spend()
	l.twin.spend()
	if l.loaded != nil {
		l.loaded.firstFile.Close()
	}
	if l.opening != nil {
		for _, release := range l.opening.releases {
			release()
		}
	}
	l.first, l.twin, l.loaded, l.opening = nil, nil, nil, nil
}

// Serve takes the complete job, and begins to load the twin. No worker may have the job yet.
func (l *Lender) Serve(spec job.Spec) {
	if l == nil || l.opening == nil {
		return
	}
	o := &l.opening.options
	o.What = spec.What
	o.Advise, o.ListsUsage = false, false
	o.Log = quietLog
	o.imports = slices.Collect(maps.Keys(project.ReadImports(o.What.Program.Files)))
	twin := *o
	var err error
	if twin.scratch, err = l.nameScratch(o); err != nil || !l.opening.isCloned {
		close(l.compared)
		return
	}
	ahead := l.removeHeadStart(&twin)
	l.running.Go(func() {
		defer close(l.compared)
		l.admitTemplates(l.loadTwin(twin, ahead))
	})
}

// loadTwin opens the program as a worker does. It returns nil if a worker would refuse the job, or
// if the twin cannot be lent. ahead may be nil.
func (l *Lender) loadTwin(o Options, ahead *headStart) (*template, *loadedProgram) {
	var notes []string
	o.Note = func(text string) { notes = append(notes, text) }
	o.keepsFirstFile = true
	process := ahead.take(l.ctx)
	o.takeInterpreter = func(*Options) *pyproc.Process {
		taken := process
		process = nil
		return taken
	}
	p := &Program{options: o}
	err := p.unpackCopy(l.ctx)
	if err == nil && (!isLendable(&p.options) || describeImports(&p.options) != describeImports(&o)) {
		err = errors.New("the program's folder has gone")
	}
	if err == nil {
		awaitNextSecond(l.ctx, l.opening.loadedAt)
		p.opener, p.Description, p.first, err = openProgram(l.ctx, &p.options)
	}
	if process != nil {
		process.End()
	}
	if err != nil {
		p.releaseProject()
		return nil, nil
	}
	p.Hashes = nil // a worker will load the program again to say what differs
	loaded := &loadedProgram{
		Description: p.Description, Notes: notes, Examples: p.Examples, Joint: p.Joint, Served: p.served,
		Inspection: p.inspection, Uncompiled: p.uncompiled, firstFile: p.firstFile, firstBytes: len(p.first),
	}
	_ = unix.Munmap(p.first)
	p.first = nil
	p.options.Note = nil // the workers repeat the comparisons, and add their notes
	if cmp.Or(p.compareImports(&o.What), p.compare(l.ctx, &o.What)) != nil || p.sharing == nil || p.sharing.NeedsJob {
		loaded.firstFile.Close()
		p.Close()
		return nil, nil
	}
	return &template{Program: p}, loaded
}

// awaitNextSecond makes sure that a program which takes its seed from the clock gets another one.
func awaitNextSecond(ctx context.Context, since time.Time) {
	next := since.Truncate(time.Second).Add(time.Second)
	select {
	case <-ctx.Done():
	case <-time.After(min(time.Until(next), time.Second)):
	}
}

// admitTemplates offers the twin to the workers, and the first loader too if it is equal.
func (l *Lender) admitTemplates(twin *template, loaded *loadedProgram) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.twin, l.loaded = twin, loaded
	if twin == nil {
		l.first.spend()
		return
	}
	// A name that differs was made up by each loader, perhaps for a folder of its own.
	before := l.opening.sharing
	twin.isExclusive = before.IsExclusive || twin.sharing.IsExclusive || before.Names != twin.sharing.Names
	if l.first == nil {
		return
	}
	l.first.isExclusive = twin.isExclusive
	if !l.first.canStandFor(twin.Program) {
		l.first.spend()
	}
}

// maxLogVariation is how many more bytes one loading may write than another, as in a log with times
// and process ids. The header of a file of Arrow, HDF5 or SQLite is longer.
const maxLogVariation = 64

// canStandFor tells whether the loader that has opened a job has loaded what a worker does.
// It may have read a file before an edit, or built the data that later loaders read from a cache.
// The job's hashes cover only a sample of that data.
func (p *Program) canStandFor(twin *Program) bool {
	hasWrittenMore := p.sharing.Written > twin.sharing.Written+maxLogVariation
	if hasWrittenMore || p.sharing.Inputs != twin.sharing.Inputs || p.Fingerprint != twin.Fingerprint {
		return false
	}
	own, other := describeOpening(&p.options), describeOpening(&twin.options)
	// Opening a job fills in these fields from what the loader has done.
	own.Files = other.Files
	own.Scratch = other.Scratch
	own.Plan.Shuffle = other.Plan.Shuffle
	own.Corrections = p.Corrections()
	if !p.PathMatters {
		own.OwnedByPath = other.OwnedByPath
	}
	return reflect.DeepEqual(own, other)
}
