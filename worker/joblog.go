package worker

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runlog"
	"github.com/ringleader-dev/ringleader/internal/daemonlog"
	"github.com/ringleader-dev/ringleader/job"
)

// jobLog adds the job, the generation and the step to each line that the worker logs while it has a
// job, and keeps these lines for the job's store. The control loop of the worker calls begin,
// prepare and end.
type jobLog struct {
	cfg     *Config
	stores  *jobStores
	own     *slog.Logger             // without the job's log
	place   atomic.Pointer[logPlace] // nil: the worker has no job
	step    atomic.Int64
	storing sync.WaitGroup

	mu      sync.Mutex // of changes of place, and of closing
	closing closing
}

// closing is the log that has ended last.
type closing struct {
	job  string
	done chan struct{} // closed when its lines are stored
}

// logPlace is a generation in which the worker is or was last, or the preparation of a job.
type logPlace struct {
	job        string
	generation uint64
	run        int // in the job's store; 0: unknown
	lines      *runlog.Log
	preparing  bool
	barred     *atomic.Bool // the store may be another person's, and gets no lines yet
}

// openJobLog makes cfg.Log write to the log of the job too.
func openJobLog(cfg *Config, stores *jobStores) *jobLog {
	l := &jobLog{cfg: cfg, stores: stores, own: cfg.Log}
	both := slog.NewMultiHandler(cfg.Log.Handler(), daemonlog.NewJSON(l).Handler())
	cfg.Log = slog.New(&placeHandler{Handler: both, own: l.own.Handler(), log: l})
	return l
}

// begin says that the worker has a new generation.
func (l *jobLog) begin(id string, generation uint64, run int, how job.How, barred bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.enterLocked(&logPlace{job: id, generation: generation, run: run}, how, barred)
}

// prepare says that the worker opens a job outside of a generation. The caller calls done when the
// job is open, or has failed to open.
func (l *jobLog) prepare(id string, how job.How, barred bool) (done func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if old := l.place.Load(); old != nil && old.job == id && !old.preparing {
		return func() {} // the worker has left a generation of the job
	}
	p := &logPlace{job: id, preparing: true}
	l.step.Store(0)
	l.enterLocked(p, how, barred)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.place.Load() == p {
			l.endLocked()
		}
	}
}

// enterLocked makes p the worker's place. A place of the same job passes on its log.
func (l *jobLog) enterLocked(p *logPlace, how job.How, barred bool) {
	if old := l.place.Load(); old != nil && old.job == p.job {
		p.lines, p.barred = old.lines, old.barred
	} else {
		l.endLocked()
		before, openStore := l.closing, l.stores.openerFor(p.job)
		p.barred = new(atomic.Bool)
		p.barred.Store(barred)
		open := func(ctx context.Context) (checkpoints.Store, error) {
			if p.barred.Load() {
				return nil, fmt.Errorf("%w: the job has not claimed its store", checkpoints.ErrDenied)
			}
			if before.job == p.job { // both logs write the same object
				select {
				case <-before.done:
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}
			return openStore(ctx, how.Store)
		}
		p.lines = runlog.New(runlog.Target{
			Open: open, Limit: time.Duration(how.Deadlines.Store), Worker: ringleader.WorkerID(l.cfg.ID), Log: l.own,
		})
	}
	l.place.Store(p)
}

// unbar says that the job may write to its store.
func (l *jobLog) unbar(id string) {
	if p := l.place.Load(); p != nil && p.job == id {
		p.barred.Store(false)
	}
}

// flush stores the lines so far, if they are of this job. It waits at most flushLimit.
func (l *jobLog) flush(ctx context.Context, id string) {
	if p := l.place.Load(); p != nil && p.job == id {
		ctx, cancel := context.WithTimeout(ctx, flushLimit)
		defer cancel()
		p.lines.Flush(ctx)
	}
}

// flushLimit is how long a worker's report about a job waits for the job's log.
const flushLimit = 5 * time.Second

// end says that the worker is in no generation any more. The last lines are stored in the
// background. A preparation keeps its log.
func (l *jobLog) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p := l.place.Load(); p != nil && !p.preparing {
		l.endLocked()
	}
}

func (l *jobLog) endLocked() {
	if p := l.place.Swap(nil); p != nil {
		done := make(chan struct{})
		l.closing = closing{p.job, done}
		l.storing.Go(func() { p.lines.Close(); close(done) })
	}
}

// close stores the last lines, and waits.
func (l *jobLog) close() {
	l.mu.Lock()
	l.endLocked()
	l.mu.Unlock()
	l.storing.Wait()
}

// Write implements io.Writer for lines of the log.
func (l *jobLog) Write(line []byte) (int, error) {
	if p := l.place.Load(); p != nil {
		return p.lines.Write(line)
	}
	return len(line), nil
}

// placeHandler adds the attributes job, generation and step, unless a record has them. It adds
// the run too, once that is known.
type placeHandler struct {
	slog.Handler
	own slog.Handler // without the job's log
	log *jobLog
	has []string // keys of WithAttrs
	job string   // of WithAttrs; empty: none
}

// Handle implements slog.Handler.
func (h *placeHandler) Handle(ctx context.Context, r slog.Record) error {
	p := h.log.place.Load()
	if p == nil || h.job != "" && h.job != p.job { // a program's lines reach no other job's store
		return h.own.Handle(ctx, r)
	}
	has, other := slices.Clone(h.has), false
	r.Attrs(func(a slog.Attr) bool {
		has = append(has, a.Key)
		other = other || a.Key == "job" && a.Value.String() != p.job
		return true
	})
	if other {
		return h.own.Handle(ctx, r)
	}
	r = r.Clone()
	for _, a := range []slog.Attr{slog.String("job", p.job), slog.Uint64("generation", p.generation),
		slog.Any("step", daemonlog.Changing{Value: slog.Int64Value(h.log.step.Load())})} {
		if !slices.Contains(has, a.Key) {
			r.AddAttrs(a)
		}
	}
	if p.run != 0 {
		r.AddAttrs(slog.Int(runlog.RunField, p.run))
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h *placeHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	has, id := slices.Clone(h.has), h.job
	for _, a := range attrs {
		has = append(has, a.Key)
		if a.Key == "job" {
			id = a.Value.String()
		}
	}
	return &placeHandler{h.Handler.WithAttrs(attrs), h.own.WithAttrs(attrs), h.log, has, id}
}

// WithGroup implements slog.Handler.
func (h *placeHandler) WithGroup(name string) slog.Handler {
	return &placeHandler{h.Handler.WithGroup(name), h.own.WithGroup(name), h.log, h.has, h.job}
}
