package saver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
)

// Cleaner deletes old and unfinished checkpoints in the background. A worker has one Cleaner for
// all its generations. One store is cleaned at a time.
type Cleaner struct {
	log     *slog.Logger
	running sync.WaitGroup
	// The directories that could not be deleted yet, by URL of the store. The goroutine that cleans
	// a store has taken the map. (With a mutex instead, fake time would stand still during the
	// wait.)
	overdue chan map[string][]retired
	denied  sync.Map // the URLs of stores whose refusal to collect files has been logged
}

// maxOverdue bounds the directories that a Cleaner remembers for one store.
const maxOverdue = 1000

// NewCleaner returns a Cleaner without work.
func NewCleaner(log *slog.Logger) *Cleaner {
	c := &Cleaner{log: log, overdue: make(chan map[string][]retired, 1)}
	c.overdue <- map[string][]retired{}
	return c
}

// Wait returns when nothing is being cleaned. The stores' deadlines bound the wait.
func (c *Cleaner) Wait() { c.running.Wait() }

// retired is a directory that retention has given up. It keeps its job's Config.Retire, because it
// may wait until another job commits to the store.
type retired struct {
	dir    string
	retire func(context.Context, checkpoints.Store, string) error
}

func (r retired) String() string { return r.dir }

func (r retired) deleteFrom(ctx context.Context, store checkpoints.Store) error {
	if r.retire == nil {
		return checkpoints.Delete(ctx, store, r.dir)
	}
	return r.retire(ctx, store, r.dir)
}

// cleaning is what the commit of a checkpoint makes superfluous.
type cleaning struct {
	store     Store
	leftovers []leftover
	retired   []retired
	// Unfinished checkpoints of dead workers are removed if their step is before this one.
	staleBefore ringleader.Step
}

func (c *Cleaner) startCleaning(ctx context.Context, task cleaning) {
	c.running.Go(func() {
		overdue, url := <-c.overdue, task.store.URL
		dirs := append(overdue[url], task.retired...)
		err := c.cleanStore(ctx, &task, &dirs)
		if err != nil {
			c.log.Warn("remove old checkpoints", "store", url, "error", err, "left", fmt.Sprint(dirs))
		}
		overdue[url] = dirs[max(0, len(dirs)-maxOverdue):]
		c.overdue <- overdue
	})
}

// cleanStore deletes leftovers, directories and stale checkpoints. It removes the deleted
// directories from dirs. The others are deleted after the next commit to the store. A file that
// cannot be deleted, for instance because somebody reads it on NFS, costs only its own directory.
func (c *Cleaner) cleanStore(ctx context.Context, task *cleaning, dirs *[]retired) error {
	return task.store.UseOnce(ctx, func(ctx context.Context, store checkpoints.Store) error {
		var errs []error
		for _, l := range task.leftovers {
			err := l.removeFiles(ctx, store)
			if errs = append(errs, err); isStoreAway(err) {
				return errors.Join(errs...)
			}
		}
		var left []retired
		for i, dir := range *dirs {
			err := dir.deleteFrom(ctx, store)
			if errs = append(errs, err); isStoreAway(err) {
				*dirs = append(left, (*dirs)[i:]...)
				return errors.Join(errs...)
			}
			if err != nil {
				left = append(left, dir)
			}
		}
		*dirs = left
		if task.staleBefore == 0 {
			return errors.Join(errs...)
		}
		// Another job may use the store. Files that its members are still writing are younger.
		age := checkpoints.StaleAfter + attempts*task.store.Limit
		stale, err := checkpoints.Collect(ctx, store, "", task.staleBefore, time.Now().Add(-age))
		if len(stale) > 0 {
			c.log.Info("removed unfinished checkpoints of dead workers", "store", task.store.URL, "directories", stale)
		}
		if !errors.Is(err, checkpoints.ErrDenied) {
			return errors.Join(append(errs, err)...)
		}
		// The permissions for this are optional, so one message is enough.
		if _, told := c.denied.LoadOrStore(task.store.URL, true); !told {
			c.log.Warn("files of dead workers may stay in the store", "store", task.store.URL, "error", err)
		}
		return errors.Join(errs...)
	})
}

// isStoreAway reports whether an error means that the next operation would fail too.
func isStoreAway(err error) bool {
	return errors.Is(err, checkpoints.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) ||
		errors.Is(err, context.Canceled)
}
