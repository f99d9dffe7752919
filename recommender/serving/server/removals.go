package server

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/bitset"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/spelling"
	"github.com/ringleader-dev/ringleader/recommender/serving/server/internal/recent"
)

// removals is what a data set has retired and erased. It is read when the data set is opened,
// because its files may be gone by the time that the next one replaces it.
//
// The next data set may lack some removals: it is yesterday's, or a new import. The server keeps
// these in force for as long as it runs.
type removals struct {
	retired  map[string]bool // by spelling.Canonical, since a new import numbers items differently
	restored dataset.Restored
	erased   dataset.Erased

	// What only earlier data sets have removed. kept has the ids of keptRetired, and those that the
	// catalogue lacks, with the number of their restorations before they were retired.
	kept        dataset.Restored
	keptRetired bitset.Set
	keptErased  dataset.Erased
}

// readRemovals fails without the erased users, or the server would take their new actions.
func (s *server) readRemovals(ctx context.Context, c *catalogue) (*removals, error) {
	r := &removals{retired: map[string]bool{}}
	for _, item := range c.data.RetiredItems() {
		r.retired[spelling.Canonical(c.itemID(item))] = true
	}
	for id := range c.data.Listing().RetiredOutsideMS {
		r.retired[spelling.Canonical(id)] = true
	}
	var err error
	if r.erased, err = c.data.ReadErased(ctx); err != nil {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("read the data set's erased users: %w", err))
	}
	if err := c.data.ReadRecord(ctx, dataset.RestoredName, &r.restored); err != nil {
		s.Log.Warn("cannot read the data set's restorations, so restored items may stay hidden until a restart", "error", err)
	}
	return r, nil
}

// keepRemovals takes over the removals that the data set lacks, except for items that it restores.
func (c *catalogue) keepRemovals(old *removals) {
	r := c.removals
	r.kept = dataset.Restored{}
	maps.Copy(r.kept, old.kept)
	for id := range old.retired {
		r.kept[id] = old.restored[id]
	}
	maps.DeleteFunc(r.kept, func(id string, restorations int) bool { return r.retired[id] || r.restored[id] > restorations })
	if len(r.kept) > 0 {
		for id, item := range c.items {
			if _, isKept := r.kept[spelling.Canonical(id)]; isKept {
				r.keptRetired.Add(item)
			}
		}
	}

	r.keptErased = dataset.Erased{}
	maps.Copy(r.keptErased, old.keptErased)
	maps.Copy(r.keptErased, old.erased)
	maps.DeleteFunc(r.keptErased, func(hash recent.User, _ bool) bool { return r.erased[hash] })
}

// hashUser returns the hash under which the data set would erase a user. Like an import, it
// ignores spaces around the id.
func (c *catalogue) hashUser(id string) recent.User {
	return spelling.HashID(strings.TrimSpace(id), !c.userSpelling.HasFraction())
}

// isGone tells whether a user is erased or blocked.
func (c *catalogue) isGone(id string) bool {
	if trimmed := strings.TrimSpace(id); trimmed != id && c.isGone(trimmed) {
		return true
	}
	sets := [3]dataset.Erased{c.removals.erased, c.removals.keptErased}
	if c.blockedUsers != nil {
		if list := c.blockedUsers.Load(); list != nil {
			sets[2] = list.users
		}
	}
	return slices.ContainsFunc(sets[:], func(set dataset.Erased) bool {
		return len(set) > 0 && (set[spelling.HashID(id, false)] || set[spelling.HashID(id, true)])
	})
}

// reportForgotten warns about the retirements and erasures that the next data set lacks.
func (s *server) reportForgotten(next *catalogue) {
	if items := slices.Collect(maps.Keys(next.removals.kept)); len(items) > 0 {
		s.metrics.forgottenItems.Add(float64(len(items)))
		s.Log.Warn("the new data set forgets retired items, which stay hidden only until a restart; repeat data add --retire-items on it",
			"data", next.meta.Name, "items", len(items), "example", slices.Min(items))
	}
	if users := len(next.removals.keptErased); users > 0 {
		s.metrics.forgottenUsers.Add(float64(users))
		s.Log.Warn("the new data set forgets erased users, who stay hidden only until a restart; repeat data add --erase-users on it",
			"data", next.meta.Name, "users", users)
	}
}
