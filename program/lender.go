package program

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/internal/scratch"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// Lender spares the workers of a local run the loading of its program.
//
// On CPUs, it keeps the loader with which the command has opened the job. A second loader, the
// twin, then loads the program in a new interpreter and is compared with the job, because only that
// finds unseeded data. Workers get clones of these two. On GPUs, each worker gets an interpreter
// that has imported the program's libraries. A worker that gets nothing loads the program itself,
// and so reports any error as the worker of a cluster would.
//
// One goroutine calls the methods, first Foresee and Open. A nil Lender lends nothing.
type Lender struct {
	// ctx ends with Close, and not with the command: interrupted workers still store their state.
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	seats  Seats
	folder *scratch.Dir // has the temporary folders of scripts; nil before the first one
	named  int          // of those folders

	opening  *opening      // nil: Open has left nothing to lend
	compared chan struct{} // closed when the twin has been compared, or will not be

	mu      sync.Mutex // of the fields below
	waiting []*headStart
	first   *template // nil: it cannot be lent
	twin    *template // nil until it has passed the comparison
	loaded  *loadedProgram
	seated  map[int]bool // the workers that have had their answer
}

// Seats describes the workers of a local run.
type Seats struct {
	Workers int // that start with the run
	Joiners int // that may start later
	GPUs    int // worker i has the GPU i modulo this number
}

// NewLender returns a Lender, which the caller closes.
func NewLender() *Lender {
	ctx, cancel := context.WithCancel(context.Background())
	return &Lender{ctx: ctx, cancel: cancel, compared: make(chan struct{}), seated: map[int]bool{}}
}

// Expect sets the workers for which Foresee and Open prepare.
func (l *Lender) Expect(seats Seats) {
	if l != nil {
		l.seats = seats
	}
}

// isLendable is false for programs that each worker must open in its own way.
func isLendable(o *Options) bool {
	p := &o.What.Program
	isMoved := o.served != nil && o.served.MovedTo != ""
	return !p.Stream && o.What.Data == "" && p.Archive == "" && !isMoved && o.Debug == nil && o.Sandbox.User() == ""
}

// Foresee starts the imports of all interpreters, before the whole job is known. Open replaces
// those that turn out not to fit.
func (l *Lender) Foresee(o Options) {
	if l == nil || !isLendable(&o) || o.What.Program.Environment != "" {
		return
	}
	o.hideSecrets()
	l.startImports(append([]Options{o}, l.listBorrowers(o)...))
}

// Open is the function Open for the command. The caller calls release instead of Program.Close.
func (l *Lender) Open(ctx context.Context, o Options) (p *Program, release func(), err error) {
	if l != nil {
		l.dropOpening()
		o.mayBeCloned = o.isOnHost() && isLendable(&o)
		o.takeInterpreter = func(resolved *Options) *pyproc.Process { return l.startTogether(ctx, resolved) }
	}
	if p, err = Open(ctx, o); err != nil {
		return nil, nil, err
	}
	p.options.takeInterpreter = nil
	if l == nil || !isLendable(&p.options) {
		return p, p.Close, nil
	}
	return p, func() { l.keepOpening(p) }, nil
}

// startTogether starts the borrowers' imports just before the command's own interpreter starts. It
// returns that interpreter if Foresee has started it.
func (l *Lender) startTogether(ctx context.Context, o *Options) *pyproc.Process {
	if !isLendable(o) {
		l.startImports(nil)
		return nil
	}
	own := l.removeHeadStart(o)
	l.startImports(l.listBorrowers(*o))
	return own.take(ctx)
}

// quietLog takes the lines of interpreters that the user does not watch. A worker logs them later.
var quietLog = slog.New(slog.DiscardHandler)

// listBorrowers returns the options of the interpreters that will load the program after the
// command's own.
func (l *Lender) listBorrowers(o Options) (all []Options) {
	o.Log = quietLog
	if !o.isOnHost() {
		for worker := range l.seats.Workers {
			o.Device = fmt.Sprintf("cuda:%d", worker%max(1, l.seats.GPUs))
			all = append(all, o)
		}
		return all
	}
	all = append(all, o) // the twin
	for worker := range l.seats.Workers {
		if lacksOwnFolder(&o, worker) {
			all = append(all, o)
		}
	}
	return all
}

// isGuest tells whether a worker shares its template with an earlier worker.
func isGuest(worker int) bool { return worker >= 2 }

// lacksOwnFolder tells whether a worker's clone would have to share the temporary folder of a
// script. A guest needs a mount namespace for its own.
func lacksOwnFolder(o *Options, worker int) bool {
	return o.What.Program.Script && isGuest(worker) && !mayMount()
}

func mayMount() bool {
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return err == nil && sets[0].Effective&(1<<unix.CAP_SYS_ADMIN) != 0
}

// startImports keeps or starts an interpreter for each element of wanted, if the machine has room.
// It ends all other waiting interpreters.
func (l *Lender) startImports(wanted []Options) {
	var kept []*headStart
	var missing []Options
	for _, o := range wanted {
		if h := l.removeHeadStart(&o); h != nil {
			kept = append(kept, h)
		} else {
			missing = append(missing, o)
		}
	}
	l.endHeadStarts()
	for _, o := range missing[:min(len(missing), countHeadStarts())] {
		var err error
		if o.scratch, err = l.nameScratch(&o); err == nil {
			kept = append(kept, startAhead(l.ctx, o))
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = kept
}

// removeHeadStart returns a waiting interpreter that fits the options, or nil.
func (l *Lender) removeHeadStart(o *Options) *headStart {
	key, isQuiet := describeImports(o), o.Log == quietLog
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.waiting, func(h *headStart) bool { return h.key == key && h.isQuiet == isQuiet })
	if i < 0 {
		return nil
	}
	h := l.waiting[i]
	l.waiting = slices.Delete(l.waiting, i, i+1)
	return h
}

func (l *Lender) endHeadStarts() {
	l.mu.Lock()
	unwanted := l.waiting
	l.waiting = nil
	l.mu.Unlock()
	for _, h := range unwanted {
		h.end()
	}
}

// nameScratch returns a new value for Options.scratch, which only a script uses.
func (l *Lender) nameScratch(o *Options) (_ string, err error) {
	if !o.What.Program.Script {
		return "", nil
	}
	if l.folder == nil {
		if l.folder, err = scratch.CreateTemp("ringleader-scripts"); err != nil {
			return "", err
		}
	}
	l.named++
	return filepath.Join(l.folder.Path, callPrefix+"script"+strconv.Itoa(l.named)), nil
}

// Close ends all interpreters, also those that are lent. It may be called more than once.
func (l *Lender) Close() {
	if l == nil {
		return
	}
	l.cancel()
	l.running.Wait()
	l.endHeadStarts()
	l.dropOpening()
	if l.folder != nil {
		_ = l.folder.Remove() // the next folder's creation removes what stays
		l.folder = nil
	}
}
