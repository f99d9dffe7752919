package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/kept"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// The leader gives each kept job a mark in its store: see package kept. It writes all marks once in
// each term, so the log need not record which ones exist. It removes a mark only if a person asks
// it to. That the state lacks Job.kept is no reason, since the state may come from a backup.

// How long the leader waits for a store to take a mark: during a call, for which a client gives it
// 3 s, and in the background.
const (
	markLimit      = 2 * time.Second
	markChoreLimit = 30 * time.Second
)

// jobMark is what this term's leader knows about the mark of one job.
type jobMark struct {
	turn   chan struct{} // has a value while a goroutine uses the store and stored
	stored string        // describes the last mark that was written
}

// marks are the marks of one term. Several goroutines may use them.
type marks struct {
	byJob     sync.Map // of *jobMark
	withdrawn sync.Map // the ids of the jobs whose marks are still to be removed
}

// updateMarks is the chore that writes missing marks, and removes withdrawn ones.
func (l *leadership) updateMarks(ctx context.Context) error {
	var updates errgroup.Group
	updates.SetLimit(filesAtOnce)
	for j := range l.c.fsm.View().Jobs() {
		if _, isWithdrawn := l.marks.withdrawn.Load(j.Id); !j.Kept && !isWithdrawn {
			continue
		}
		updates.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, markChoreLimit)
			defer cancel()
			if err := l.updateMark(ctx, j.Id, false); err != nil && !errors.Is(err, errUnmanaged) {
				return fmt.Errorf("job %s: %w", j.Id, err)
			}
			return nil
		})
	}
	return updates.Wait()
}

var errUnmanaged = errors.New("the store is not below the coordinators' --stores")

// updateMark makes the store of a job agree with the present state. Unless rewrites is set, it
// skips a mark that this leader has already written.
func (l *leadership) updateMark(ctx context.Context, id string, rewrites bool) error {
	known, _ := l.marks.byJob.LoadOrStore(id, &jobMark{turn: make(chan struct{}, 1)})
	m := known.(*jobMark)
	select {
	case m.turn <- struct{}{}:
		defer func() { <-m.turn }()
	case <-ctx.Done():
		return fmt.Errorf("an earlier request to the store has not ended: %w", ctx.Err())
	}
	j := l.c.fsm.View().Job(id)
	if j == nil {
		return nil
	}
	_, isWithdrawn := l.marks.withdrawn.Load(id)
	isKept := j.Kept && !j.Deleting
	mark := describeMark(j)
	wanted := fmt.Sprint(j.Demand.Store, mark)
	if isKept && m.stored == wanted && !rewrites || !isKept && !isWithdrawn {
		return nil
	}
	at := l.c.locateStore(j.Demand.Store)
	if !l.c.managesStore(at) {
		l.marks.withdrawn.Delete(id)
		return errUnmanaged
	}
	if isKept && findResult(j) == "" {
		return nil // there is nothing to keep yet, and the store may not exist
	}
	m.stored = ""
	err := l.c.useStore(ctx, at, func(store checkpoints.Store) error {
		if !isKept {
			return store.Delete(ctx, kept.NameJob(id))
		}
		return kept.WriteBeside(ctx, store, kept.NameJob(id), mark)
	})
	if err == nil && isKept {
		m.stored = wanted
	} else if err == nil {
		l.marks.withdrawn.Delete(id)
	}
	return err
}

// describeMark returns the mark of a kept job. Until the job ends, its retention goes on.
func describeMark(j *logpb.Job) kept.Mark {
	mark := kept.Mark{Run: readRunNumber(j)}
	if mark.Run == 0 && !state.Ended(j) {
		mark.Run = checkpoints.FirstRun // its checkpoints have no origin
	}
	if state.Ended(j) {
		dirs := slices.Compact([]string{findResult(j), state.BestCheckpoint(j).GetDirectory()})
		mark.Checkpoints = slices.DeleteFunc(dirs, func(dir string) bool { return dir == "" })
	}
	return mark
}

// followKeeping updates the mark of a job that a person has just kept or released, and adds the
// outcome to the answer.
func (l *leadership) followKeeping(ctx context.Context, j *rpcpb.JobInfo) {
	ctx, cancel := context.WithTimeout(ctx, markLimit)
	defer cancel()
	if !j.Kept {
		l.marks.withdrawn.Store(j.Id, true)
	}
	err := l.updateMark(ctx, j.Id, true) // someone may have removed the mark from the store
	j.StoreAgrees = err == nil
	if err == nil {
		return
	}
	j.Warning = kept.WarnOfStore(j.Kept, state.BoundText(err.Error()))
	if !errors.Is(err, errUnmanaged) {
		j.Warning += "; the leader keeps trying"
	}
}
