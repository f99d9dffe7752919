package server

import (
	"context"
	"errors"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// removals is what a data set has retired and erased. It is read when the data set is opened,
// because its files may be gone by the time that the next one replaces it.
type removals struct {
	retired  map[string]bool // by spelling.Canonical, since a new import numbers items differently
	restored dataset.Restored
	erased   dataset.Erased // nil if the file cannot be read
}

// readRemovals only warns about an unreadable file, because serving does not need it.
func (s *server) readRemovals(ctx context.Context, c *catalogue) removals {
	r := removals{retired: map[string]bool{}}
	for _, item := range c.data.RetiredItems() {
		r.retired[spelling.Canonical(c.itemID(item))] = true
	}
	for id := range c.data.Listing().RetiredOutsideMS {
		r.retired[spelling.Canonical(id)] = true
	}
	var err error
	r.erased, err = c.data.ReadErased(ctx)
	if err = errors.Join(err, c.data.ReadRecord(ctx, dataset.RestoredName, &r.restored)); err != nil {
		s.Log.Warn("cannot read the data set's erasures and restorations, so warnings about forgotten ones may be inexact", "error", err)
	}
	return r
}

// reportForgotten warns about the retirements and erasures that the next data set lacks.
func (s *server) reportForgotten(old, next *catalogue) {
	var items []string
	for id := range old.removals.retired {
		isRestored := next.removals.restored[id] > old.removals.restored[id]
		if !next.removals.retired[id] && !isRestored {
			items = append(items, id)
		}
	}
	if len(items) > 0 {
		s.metrics.forgottenItems.Add(float64(len(items)))
		s.Log.Warn("the new data set forgets retired items, which can be recommended again; repeat data add --retire-items on it",
			"data", next.meta.Name, "items", len(items), "example", slices.Min(items))
	}
	if users := countForgottenUsers(old, next); users > 0 {
		s.metrics.forgottenUsers.Add(float64(users))
		s.Log.Warn("the new data set forgets erased users, whose rows can return; repeat data add --erase-users on it",
			"data", next.meta.Name, "users", users)
	}
}

func countForgottenUsers(old, next *catalogue) (users int) {
	if old.removals.erased == nil || next.removals.erased == nil {
		return max(0, old.meta.ErasedUsers()-next.meta.ErasedUsers())
	}
	for hash := range old.removals.erased {
		if !next.removals.erased[hash] {
			users++
		}
	}
	return users
}
