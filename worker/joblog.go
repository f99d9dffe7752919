package worker

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/daemonlog"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/runlog"
)

// jobLog adds the job, the generation and the step to each line that the worker logs while it has a
// job, and keeps these lines for the job's store. The control loop of the worker calls begin and
// end.
type jobLog struct {
	cfg     *Config
	own     *slog.Logger          // without the job's log
	place   atomic.Pointer[place] // nil: the worker has no job
	step    atomic.Int64
	storing sync.WaitGroup
}

// place is a generation in which the worker is or was last.
type place struct {
	job        string
	generation uint64
	lines      *runlog.Log
}

// openJobLog makes cfg.Log write to the log of the job too.
func openJobLog(cfg *Config) *jobLog {
	l := &jobLog{cfg: cfg, own: cfg.Log}
	both := slog.NewMultiHandler(cfg.Log.Handler(), daemonlog.NewJSON(l).Handler())
	cfg.Log = slog.New(&placeHandler{Handler: both, own: l.own.Handler(), log: l})
	return l
}

// begin says that the worker has a new generation.
func (l *jobLog) begin(id string, generation uint64, how job.How) {
	p := &place{job: id, generation: generation}
	if old := l.place.Load(); old != nil && old.job == id {
		p.lines = old.lines
	} else {
		l.end()
		p.lines = runlog.New(runlog.Target{
			Open:  func(ctx context.Context) (checkpoints.Store, error) { return l.cfg.OpenStore(ctx, how.Store) },
			Limit: time.Duration(how.Deadlines.Store), Worker: ringleader.WorkerID(l.cfg.ID), Log: l.own,
		})
	}
	l.place.Store(p)
}

// end says that the worker has no job. The last lines are stored in the background.
func (l *jobLog) end() {
	if p := l.place.Swap(nil); p != nil {
		l.storing.Go(p.lines.Close)
	}
}

// close stores the last lines, and waits.
func (l *jobLog) close() {
	l.end()
	l.storing.Wait()
}

// Write implements io.Writer for lines of the log.
func (l *jobLog) Write(line []byte) (int, error) {
	if p := l.place.Load(); p != nil {
		return p.lines.Write(line)
	}
	return len(line), nil
}

// placeHandler adds the attributes job, generation and step, unless a record has them.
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
		return h.Handler.Handle(ctx, r)
	}
	r = r.Clone()
	for _, a := range []slog.Attr{slog.String("job", p.job), slog.Uint64("generation", p.generation),
		slog.Any("step", daemonlog.Changing{Value: slog.Int64Value(h.log.step.Load())})} {
		if !slices.Contains(has, a.Key) {
			r.AddAttrs(a)
		}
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
