package coordinator

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/ringleader-dev/ringleader/coordinator/state"
)

// fsm applies Raft's log entries to the replicated state.
type fsm struct {
	mu      sync.Mutex
	s       *state.State
	broken  error // the log on this disk is corrupt: nothing is applied any more
	view    atomic.Pointer[state.View]
	changed *broadcast  // notified when anything that the services show changes
	fatal   func(error) // called once, when broken is set
}

func newFSM(changed *broadcast, fatal func(error)) *fsm {
	f := &fsm{s: state.New(), changed: changed, fatal: fatal}
	f.publishView()
	return f
}

// View returns the state after the last applied entry.
func (f *fsm) View() state.View { return *f.view.Load() }

func (f *fsm) publishView() {
	v := f.s.View()
	f.view.Store(&v)
	f.changed.notifyAll()
}

// applied is what Apply returns to the proposer of the entry.
type applied struct {
	result state.Result
	err    error // the state's refusal
}

// Apply implements raft.FSM. After an entry that does not decode, Apply refuses all later entries,
// because this replica would differ from the others.
func (f *fsm) Apply(log *raft.Log) any {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.broken != nil {
		return applied{err: f.broken}
	}
	cmd, err := state.Decode(log.Data)
	if err != nil {
		f.broken = fmt.Errorf("log entry %d: %w", log.Index, err)
		f.fatal(f.broken)
		return applied{err: f.broken}
	}
	r, err := f.s.Apply(log.Index, cmd)
	f.publishView()
	return applied{r, err}
}

// Snapshot implements raft.FSM. Views never change, so Snapshot copies nothing.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.broken != nil {
		return nil, f.broken
	}
	return snapshot{f.s.View()}, nil
}

// Restore implements raft.FSM.
func (f *fsm) Restore(r io.ReadCloser) error {
	s, err := state.ReadSnapshot(r)
	if closeErr := r.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.s = s
	f.publishView()
	return nil
}

type snapshot struct{ view state.View }

// Persist implements raft.FSMSnapshot. A snapshot that violates an invariant must not replace the
// log, from which the state can be computed again.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	err := s.view.Check()
	if err == nil {
		err = s.view.WriteSnapshot(sink)
	}
	if err != nil {
		_ = sink.Cancel() // the first error says more
		return err
	}
	return sink.Close()
}

func (snapshot) Release() {}

// broadcast wakes all goroutines that wait for a change.
type broadcast struct {
	mu sync.Mutex
	ch chan struct{}
}

func newBroadcast() *broadcast { return &broadcast{ch: make(chan struct{})} }

// nextChange returns a channel that is closed at the next change. Call nextChange before reading
// the value that may change.
func (b *broadcast) nextChange() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.ch
}

func (b *broadcast) notifyAll() {
	b.mu.Lock()
	defer b.mu.Unlock()
	close(b.ch)
	b.ch = make(chan struct{})
}
