package server

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/bitset"
	"github.com/ringleader-dev/ringleader/internal/mountpoint"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// blockedEvery is the time between two reads of Options.BlockedItems or Options.BlockedUsers.
const blockedEvery = time.Second

// blockedList is one version of such a file. It keeps unknown ids, which a later data set may have.
type blockedList struct {
	text  string
	ids   []string
	items map[string]bool // the ids by spelling.Canonical, if they are items
	users dataset.Erased  // the hashes of ids, if they are users
}

// blockedItems is the server's current blockedList in the numbers of one catalogue.
type blockedItems struct {
	current *atomic.Pointer[blockedList] // the server's; nil without a file

	mu    sync.Mutex
	list  *blockedList // from which the fields below were made
	set   bitset.Set   // never changed, so that requests can share it
	count int
}

// findBlocked returns the catalogue's items that are blocked now, and how many of them the file
// adds to the retirements that the server has kept from earlier data sets.
func (c *catalogue) findBlocked() (bitset.Set, int) {
	b := &c.blocked
	if b.current == nil {
		return c.removals.keptRetired, 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if list := b.current.Load(); list != b.list {
		b.list = list
		b.set = slices.Clone(c.removals.keptRetired)
		b.count = 0
		for _, id := range list.ids {
			if item, found := c.findItem(id); found && !b.set.Has(item) {
				b.set.Add(item)
				b.count++
			}
		}
	}
	return b.set, b.count
}

// readChangedList returns the ids of a file, or nil if it is the last list, which may be nil.
func readChangedList(path string, last *blockedList, isKnown func(id string) bool) (*blockedList, error) {
	file, err := os.ReadFile(path)
	if err != nil || last != nil && last.text == string(file) {
		return nil, err
	}
	list := &blockedList{text: string(file)}
	if list.ids, err = spelling.ParseList(list.text, isKnown); err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	return list, nil
}

// readBlockedUsers is readBlocked for users. Its log names none of them.
func (s *server) readBlockedUsers() error {
	c := s.readCatalogue()
	defer c.readers.Done()
	list, err := readChangedList(s.BlockedUsers, s.blockedUsers.Load(), func(id string) bool {
		_, found := c.findStoredUser(id)
		return found
	})
	if list == nil {
		return err
	}
	list.users = dataset.Erased{}
	for _, id := range list.ids {
		list.users[c.hashUser(id)] = true
	}
	s.blockedUsers.Store(list)
	s.Log.Info("read the blocked users", "file", s.BlockedUsers, "users", len(list.ids))
	return nil
}

// readBlocked makes the file of items the current list. After an error, the last list stays.
func (s *server) readBlocked() error {
	c := s.readCatalogue()
	defer c.readers.Done()
	list, err := readChangedList(s.BlockedItems, s.blocked.Load(), c.hasItem)
	if list == nil {
		return err
	}
	list.items = map[string]bool{}
	for _, id := range list.ids {
		list.items[spelling.Canonical(id)] = true
	}
	s.blocked.Store(list)

	set, count := c.findBlocked()
	s.Log.Info("read the blocked items", "file", s.BlockedItems, "items", count)
	if unknown := slices.DeleteFunc(slices.Clone(list.ids), c.hasItem); len(unknown) > 0 {
		s.Log.Warn("some blocked ids are unknown; they apply once the catalogue has them", "ids", len(unknown), "example", unknown[0])
	}
	if len(takeUnblocked(c.popularity.order, set, 1)) == 0 {
		s.Log.Warn("every item is blocked, so all lists are empty", "file", s.BlockedItems)
	}
	return nil
}

func (c *catalogue) hasItem(id string) bool {
	_, found := c.findItem(id)
	return found
}

// watchBlocked follows a file until ctx ends. It does not share the goroutine of watchModels,
// which may be busy with a new data set for minutes.
func (s *server) watchBlocked(ctx context.Context, noun, path string, read func() error) {
	mountpoint.WarnIfMounted(s.Log, path)
	tick := time.NewTicker(blockedEvery)
	defer tick.Stop()
	warned := ""
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		err := read()
		if err == nil {
			warned = ""
			continue
		}
		s.metrics.failedBlocked.Inc()
		if err.Error() != warned {
			warned = err.Error()
			s.Log.Warn("cannot read the blocked "+noun+", so the last list stays", "error", err)
		}
	}
}

// takeUnblocked returns the first n items that are not blocked, or as many as there are.
func takeUnblocked(items []int32, blocked bitset.Set, n int) (taken []int32) {
	for i := 0; i < len(items) && len(taken) < n; i++ {
		if !blocked.Has(items[i]) {
			taken = append(taken, items[i])
		}
	}
	return taken
}
