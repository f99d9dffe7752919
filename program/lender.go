package program

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader/internal/scratch"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// Lender spares the workers of a local run the imports of its program's libraries.
//
// It starts an interpreter for each worker while the command opens the job. Such a head start runs
// the program's leading imports, and stops before the first line of the user's own code. Its worker
// borrows it after the command's loader has ended, and loads the program in it. So no two workers
// share anything that the user's code has made. A worker that gets no interpreter starts its own.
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

	options  *Options  // with which Open has loaded the program; nil: there is nothing to lend
	releases []func()  // of the environment and the folders that the head starts use
	loadedAt time.Time // see Description

	mu      sync.Mutex // of waiting
	waiting []*headStart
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
	return &Lender{ctx: ctx, cancel: cancel}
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
		o.takeInterpreter = func(resolved *Options) *pyproc.Process { return l.startTogether(ctx, resolved) }
	}
	if p, err = Open(ctx, o); err != nil {
		return nil, nil, err
	}
	p.options.takeInterpreter = nil
	if l == nil {
		return p, p.Close, nil
	}
	l.loadedAt = p.loadedAt
	if isLendable(&p.options) {
		options := p.options
		l.options = &options
		l.releases = p.releases
		p.releases = nil
	}
	return p, p.Close, nil
}

// dropOpening releases what Open has kept. No loan may be running.
func (l *Lender) dropOpening() {
	for _, release := range l.releases {
		release()
	}
	l.options = nil
	l.releases = nil
}

// Serve takes the complete job. No worker may have the job yet.
//
// It returns in a later second than the one in which the command has loaded the program. A program
// that takes its seed from the clock would otherwise pass the workers' comparison with the job.
func (l *Lender) Serve(spec job.Spec) {
	if l == nil {
		return
	}
	if o := l.options; o != nil {
		o.What = spec.What
		o.Log = quietLog
	}
	nextSecond := l.loadedAt.Truncate(time.Second).Add(time.Second)
	time.Sleep(min(time.Until(nextSecond), time.Second))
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
	o.Note, o.Warn = nil, nil
	for worker := range l.seats.Workers + l.seats.Joiners {
		if !o.isOnHost() {
			o.Device = fmt.Sprintf("cuda:%d", worker%max(1, l.seats.GPUs))
		}
		all = append(all, o)
	}
	return all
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
