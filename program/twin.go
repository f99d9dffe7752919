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
	isCloned    bool
	isExclusive bool     // see pyproc.Sharing
	releases    []func() // of the environment and the folders
}

// template is a loader whose clones workers get.
type template struct {
	*Program
	isExclusive bool // see pyproc.Sharing; only one clone may be made
	isCloned    bool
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

	firstFile *os.File // see Description
}

// keepOpening takes over the command's program. Its loader ends at once unless a worker will get
// a clone of it, so that the twin of a single worker has all of the memory.
func (l *Lender) keepOpening(ctx context.Context, p *Program) {
	l.opening = &opening{options: p.options, loadedAt: p.loadedAt, releases: p.releases}
	l.opening.options.Copy = cmp.Or(p.Copy, p.options.Copy)
	p.releases = nil
	var sharing pyproc.Sharing
	if p.options.isOnHost() {
		var err error
		sharing, err = p.describeSharing(ctx)
		l.opening.isCloned = err == nil && !sharing.NeedsJob
		l.opening.isExclusive = sharing.IsExclusive
	}
	if !l.opening.isCloned || sharing.IsStale || l.seats.Workers+l.seats.Joiners < 2 {
		p.Close()
		return
	}
	_ = unix.Munmap(p.first) // workers get the twin's
	p.first = nil
	l.first = &template{Program: p, isExclusive: sharing.IsExclusive}
}

func (p *Program) describeSharing(ctx context.Context) (sharing pyproc.Sharing, err error) {
	err = loader{p.opener, &p.options}.call(ctx, pyproc.SharingRequest{}, &sharing)
	return sharing, err
}

// dropOpening undoes keepOpening and Serve. No loan may be running.
func (l *Lender) dropOpening() {
	for _, t := range []*template{l.first, l.twin} {
		if t != nil {
			t.Close()
		}
	}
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

// Serve takes the complete job, and begins to load the twin while the caller starts the cluster.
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
	if twin.scratch, err = l.nameScratch(); err != nil || !l.opening.isCloned {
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
		Inspection: p.inspection, Uncompiled: p.uncompiled, firstFile: p.firstFile,
	}
	p.options.Note = nil // the workers repeat the comparisons, and add their notes
	sharing, err := p.describeSharing(l.ctx)
	if cmp.Or(err, p.compareImports(&o.What), p.compare(l.ctx, &o.What)) != nil || sharing.NeedsJob {
		loaded.firstFile.Close()
		p.Close()
		return nil, nil
	}
	return &template{Program: p, isExclusive: sharing.IsExclusive}, loaded
}

// awaitNextSecond makes sure that a program which takes its seed from the clock gets another one.
func awaitNextSecond(ctx context.Context, since time.Time) {
	next := since.Truncate(time.Second).Add(time.Second)
	select {
	case <-ctx.Done():
	case <-time.After(min(time.Until(next), time.Second)):
	}
}

// admitTemplates offers the twin to the workers, and the first loader too if it is still equal.
func (l *Lender) admitTemplates(twin *template, loaded *loadedProgram) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.twin, l.loaded = twin, loaded
	if l.first != nil && (twin == nil || !l.first.canStandFor(l.ctx, twin.Program)) {
		l.first.Close()
		l.first = nil
	}
}

// canStandFor tells whether the loader that has opened a job has loaded what a worker does.
func (p *Program) canStandFor(ctx context.Context, twin *Program) bool {
	sharing, err := p.describeSharing(ctx)
	if err != nil || sharing.IsStale || p.Fingerprint != twin.Fingerprint {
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
