package coordinator

import (
	"context"
	"maps"
	"path"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// admissions is what the leader knows of submissions that are not in the state yet. Calls share it.
type admissions struct {
	mu    sync.Mutex
	turns map[turn]chan struct{} // closed when the turn is over
	held  map[hold]time.Time     // until when
}

// turn is what only one submission at a time may decide about: a key, or the stores that jobs name.
type turn struct {
	key    string
	stores bool
}

// hold keeps the directory of a checkpoint from retention for a person.
type hold struct{ person, directory string }

// holdLimit leaves a command the time to open all jobs of a sweep before it submits the first.
const holdLimit = 30 * time.Minute

// awaitTurn waits until no other submission has the key, and with stores until no other one names a
// store. The state then has all jobs that could conflict. The caller calls done.
func (a *admissions) awaitTurn(ctx context.Context, key string, stores bool) (done func(), _ error) {
	wanted := []turn{{key: key}}
	if stores {
		wanted = append(wanted, turn{stores: true})
	}
	over := make(chan struct{})
	for busy := a.takeTurns(wanted, over); busy != nil; busy = a.takeTurns(wanted, over) {
		select {
		case <-busy:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		for _, t := range wanted {
			delete(a.turns, t)
		}
		close(over)
	}, nil
}

// takeTurns takes all wanted turns, or else returns the channel of one that is taken.
func (a *admissions) takeTurns(wanted []turn, over chan struct{}) (busy chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range wanted {
		if busy := a.turns[t]; busy != nil {
			return busy
		}
	}
	if a.turns == nil {
		a.turns = map[turn]chan struct{}{}
	}
	for _, t := range wanted {
		a.turns[t] = over
	}
	return nil
}

// hold holds the checkpoint whose URL choose returns, if any. The leader lists the holds after it
// has applied a commit. So either choose sees that commit, or the leader sees the hold.
func (a *admissions) hold(person string, now time.Time, choose func() string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.held == nil {
		a.held = map[hold]time.Time{}
	}
	maps.DeleteFunc(a.held, func(_ hold, until time.Time) bool { return now.After(until) })
	if url := choose(); url != "" {
		a.held[hold{person, path.Base(url)}] = now.Add(holdLimit)
	}
}

// release ends a person's holds on the sources of a job.
func (a *admissions) release(person string, sources []*logpb.Source) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range sources {
		delete(a.held, hold{person, path.Base(s.Checkpoint)})
	}
}

// listHeld returns the directories that people hold.
func (a *admissions) listHeld(now time.Time) map[string]bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	directories := map[string]bool{}
	for h, until := range a.held {
		directories[h.directory] = directories[h.directory] || !now.After(until)
	}
	return directories
}
