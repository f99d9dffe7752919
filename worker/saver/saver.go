// Package saver stores the checkpoints of a gang while training goes on.
//
// Every member writes some of a checkpoint's files. The leader of the coordinators decides when the
// checkpoint counts:
//
//	member -> leader   PartsWritten     the member's files are in the store
//	leader -> rank 0   WriteManifest    all members' files are in the store
//	rank 0 -> leader   ManifestWritten  the checkpoint is complete and has been read back
//	leader -> members  Committed        the checkpoint is in the replicated log
//
// Each member has the whole state, so none is needed. A member that cannot write its files says so
// in its PartsWritten, and the leader asks the first one that can for these files and the manifest.
// If none can, the leader sends CheckpointAbandoned. A failing store stops the training only at a
// checkpoint that must be stored. alone.go has the checkpoints that need no leader.
package saver

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Gang connects a saver to the generation whose checkpoints it stores. Its methods return at once.
type Gang interface {
	// Tell sends a message to the leader. The message is lost if there is no leader.
	Tell(m *rpcpb.AttachRequest)
	// Abort ends the generation. The next generation compares the members' states anew.
	Abort(cause error)
}

// Config describes the saver of one member.
type Config struct {
	Gang       Gang
	Job        string
	Generation uint64
	Rank, Size int
	Spec       []byte // the job's spec, canonical JSON
	Store      Store
	// Manifest has the fields of manifests that do not depend on the checkpoint: Numerics,
	// Libraries and Volatile.
	Manifest checkpoints.Manifest
	Inputs   func() json.RawMessage // returns Manifest.Inputs; may be nil
	// Libraries, which may be nil, replaces Manifest.Libraries once the job's source is open.
	Libraries func() map[string]string
	// Complete stores what a checkpoint needs besides its own files. A member calls it before it
	// writes the manifest. It may be nil.
	Complete func(ctx context.Context, store checkpoints.Store) error
	// Annotate writes the files of a checkpoint that its manifest does not list. A member calls it
	// before it writes the manifest, and again if the checkpoint becomes final later. It may be
	// nil.
	Annotate func(ctx context.Context, store checkpoints.Store, dir string, final bool) error
	// Retire deletes a checkpoint that retention has given up. nil: checkpoints.Delete does.
	Retire func(ctx context.Context, store checkpoints.Store, dir string) error
	// AddResults completes the report of a manifest. It returns at once, and may be nil.
	AddResults func(*rpcpb.ManifestWritten)
	// Evaluated returns this member's report of the evaluation of a step, or nil. It returns at
	// once, and may be nil.
	Evaluated func(ringleader.Step) *rpcpb.Evaluated
	// Asked gets the leader's request before this member reports the manifest. It may be nil.
	Asked func(*rpcpb.WriteManifest)
	// Ranked is called when a checkpoint of SaveRanked is complete. It may be nil.
	Ranked func(step ringleader.Step, dir string)
	// Missed is called if this member does not see a file that another one has written. It may be
	// nil.
	Missed func(rank int)
	// LacksLeader tells whether the worker has been without a leader for longer than an election,
	// and IsLeaving whether its process is about to end. nil: never.
	LacksLeader, IsLeaving func() bool

	Cleaner  *Cleaner
	Log      *slog.Logger
	Observer Observer // nil: nothing observes the saver
}

// Observer follows a saver. Its methods return at once.
type Observer interface {
	// Stored gets the time in which this member has written its files of a checkpoint.
	Stored(took time.Duration)
	// Committed gets the time until the leader has committed the checkpoint.
	Committed(took time.Duration)
	// StoreFailed is called for each failure of a store.
	StoreFailed()
}

type ignore struct{}

func (ignore) Stored(time.Duration)    {}
func (ignore) Committed(time.Duration) {}
func (ignore) StoreFailed()            {}

// Saver stores one checkpoint after another in one goroutine. Its methods may be called from any
// goroutine.
type Saver struct {
	cfg     Config
	ctx     context.Context // ends with the generation
	cancel  context.CancelCauseFunc
	stopped chan struct{} // closed when run has returned
	queue   chan *checkpoint
	before  record                    // of the checkpoint before the present one; only run uses it
	moved   atomic.Pointer[time.Time] // when an operation last began or moved bytes
	// calls of Config.Complete, which reads other stores within their own limits
	completing atomic.Int32

	mu        sync.Mutex
	underWay  []*checkpoint        // the present checkpoint and those in the queue
	failed    *rpcpb.AttachRequest // the newest CheckpointFailed, until the leader has answered it
	leftovers []leftover
	spare     *checkpoints.State // of a finished checkpoint
	backlog   Backlog
	completed ringleader.Step // of the last manifest that this member has reported
	isFailing bool            // the last checkpoint that has ended was not stored
}

// maxUnderWay counts the present checkpoint, one in the queue that may be skipped, and one that
// must be stored.
const maxUnderWay = 3

// Reasons to skip a checkpoint that hold for all members. Rank 0 reports them, except for
// errAbandoned, which comes from the leader.
var (
	ErrBusy      = errors.New("the checkpoint before it is still being written")
	ErrRegroup   = errors.New("the gang regroups before it is stored")
	errOvertaken = errors.New("overtaken by a newer checkpoint")
	errAbandoned = errors.New("abandoned by the leader")
)

// New starts a saver, which the caller must close.
func New(ctx context.Context, cfg Config) *Saver {
	if cfg.Observer == nil {
		cfg.Observer = ignore{}
	}
	if cfg.LacksLeader == nil || cfg.IsLeaving == nil {
		never := func() bool { return false }
		cfg.LacksLeader, cfg.IsLeaving = never, never
	}
	ctx, cancel := context.WithCancelCause(ctx)
	s := &Saver{
		cfg: cfg, ctx: ctx, cancel: cancel, stopped: make(chan struct{}), queue: make(chan *checkpoint, maxRanked+maxUnderWay),
	}
	s.markProgress()
	go s.run()
	return s
}

// closeLimit bounds how long Close waits for a store. Members that take longer to leave a
// generation may be left out of the next one.
const closeLimit = time.Second

// Close gives up all checkpoints that are not committed and waits for the saver's goroutine, but
// not for a store that is slow or silent: a call to a file system does not end with its context,
// and the next generation may need no store. The saver still handles messages from the leader
// afterwards.
func (s *Saver) Close() {
	s.cancel(ErrRegroup)
	select {
	case <-s.stopped:
	case <-time.After(closeLimit):
		s.cfg.Log.Warn("a checkpoint is still being stored; leaving the generation without waiting for it",
			"job", s.cfg.Job, "store", s.cfg.Store.URL)
	}
}

func (s *Saver) run() {
	defer close(s.stopped)
	for {
		select {
		case cp := <-s.queue:
			s.finishCheckpoint(cp, s.storeCheckpoint(cp))
		case <-s.ctx.Done():
			for len(s.queue) > 0 {
				s.finishCheckpoint(<-s.queue, ErrRegroup)
			}
			return
		}
	}
}

// Save queues a checkpoint that may be skipped. digest is the digest of the state that the members
// have agreed on. The saver owns the state from now on.
func (s *Saver) Save(st *checkpoints.State, digest ringleader.Digest) {
	s.SavePending(st.Step, digest, func() (*checkpoints.State, error) { return st, nil })
}

// SavePending is Save for a copy of the state that await returns when it is complete.
func (s *Saver) SavePending(step ringleader.Step, digest ringleader.Digest, await func() (*checkpoints.State, error)) {
	snapshot := func(*checkpoints.State) (*checkpoints.State, error) { return await() }
	s.mu.Lock()
	full := len(s.underWay) >= maxUnderWay-1
	if !full {
		s.enqueue(&checkpoint{kind: Periodic, step: step, digest: digest, snapshot: snapshot})
	}
	s.mu.Unlock()
	if full {
		s.reportFailure(step, Periodic, ErrBusy)
	}
}

// Snapshot copies a state. It may reuse the memory of spare, which may be nil.
type Snapshot func(spare *checkpoints.State) (*checkpoints.State, error)

// Commit queues a checkpoint that must be stored, and returns a channel that is closed when the
// checkpoint is committed. The saver tries until it succeeds or is closed. A generation makes no
// step until then. So the saver takes the snapshot when the checkpoints before it have ended, in
// their memory.
func (s *Saver) Commit(
	kind Kind, step ringleader.Step, digest ringleader.Digest, snapshot Snapshot,
) (committed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.enqueue(&checkpoint{kind: kind, step: step, digest: digest, snapshot: snapshot}).committed
}

// enqueue adds a checkpoint to the queue. The checkpoints before it get the time of one more store
// operation to be committed, unless they are ranked. The caller holds mu.
func (s *Saver) enqueue(cp *checkpoint) *checkpoint {
	for _, older := range s.underWay {
		if !older.isRanked {
			time.AfterFunc(s.cfg.Store.Limit, func() { older.giveUp(errOvertaken) })
		}
	}
	cp.dir = checkpoints.Dir(cp.step, cp.digest)
	cp.manifest, cp.committed = make(chan *rpcpb.WriteManifest, 1), make(chan struct{})
	cp.ended = make(chan error, 1)
	cp.ctx, cp.giveUp = context.WithCancelCause(s.ctx)
	s.underWay = append(s.underWay, cp)
	s.queue <- cp
	return cp
}

// Busy tells whether a checkpoint that becomes due now has to be skipped, since the one before it
// is not committed. A checkpoint that the leader does not answer for long does not count.
func (s *Saver) Busy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.underWay, func(cp *checkpoint) bool {
		return cp.partsWritten == nil || time.Now().Before(cp.expectedBy)
	})
}

// slowParameters is how many parameters a slow store writes and reads back within its limit. With
// their moments they are 96 MiB, so the default limit expects 7 MB/s.
const slowParameters = 8 << 20

// SlowTime returns how long a slow store needs for a checkpoint with this number of parameters.
func (s *Saver) SlowTime(parameters int) time.Duration {
	return time.Duration(float64(s.cfg.Store.Limit) * float64(parameters) / slowParameters)
}

// Patience returns how long a member waits for the commit of a checkpoint with this number of
// parameters. A member cannot see whether the files of the others make progress.
func (s *Saver) Patience(parameters int) time.Duration {
	return attempts*s.cfg.Store.Limit + s.SlowTime(parameters)
}

// GiveUp gives up the checkpoints that may be skipped, and removes their files.
func (s *Saver) GiveUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, cp := range s.underWay {
		if cp.kind == Periodic {
			cp.giveUp(ErrRegroup)
		}
	}
}

// TakeSpare returns the state of a finished checkpoint, whose memory may be used again, or nil.
func (s *Saver) TakeSpare() *checkpoints.State {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.spare
	s.spare = nil
	return st
}

// finishCheckpoint ends the work on the present checkpoint. err is nil if the checkpoint is
// committed.
func (s *Saver) finishCheckpoint(cp *checkpoint, err error) {
	cause := context.Cause(cp.ctx)
	isHandedOn := cp.isRanked && err != nil && s.ctx.Err() != nil && !errors.Is(cause, errAbandoned)
	isShared := cp.isAlone && s.cfg.Size > 1 // other members may write the same files
	switch {
	case err == nil || errors.Is(cause, errAbandoned) || isHandedOn:
	case isShared && cp.kind == Periodic:
		s.logFailure(cp.step, cp.kind, err)
	case cp.kind != Periodic && cause == nil:
		s.cfg.Gang.Abort(err)
	case cp.kind != Periodic:
	case cause == nil:
		s.reportFailure(cp.step, Periodic, err) // no other member knows
	default:
		s.ReportSkipped(cp.step, cause)
	}
	if err != nil && cp.kind == Periodic && !isHandedOn && !isShared {
		s.discardFiles(cp)
	}
	if err == nil && cp.isRanked && !cp.isAdopted && s.cfg.Ranked != nil {
		s.cfg.Ranked(cp.step, cp.dir)
	}
	cp.giveUp(nil)
	s.before = cp.record
	s.before.step, s.before.digest, s.before.isCommitted = cp.step, cp.digest, cp.isCommitted()
	s.mu.Lock()
	s.underWay = s.underWay[1:]
	if isHandedOn {
		s.backlog.ranked = append(s.backlog.ranked, cp)
	} else if cp.state != nil && cp.state.Own == nil && !cp.isStuck && !cp.isAdopted {
		s.spare = cp.state // a program's state is never written into
	}
	s.learnFrom(cp, err)
	s.mu.Unlock()
	cp.ended <- err
}
