package recent

import (
	"container/list"
	"context"
	"slices"
	"sync"
	"time"
)

// Upper estimates of the heap that Memory needs, beside the texts of the actions.
const (
	userBytes  = 256
	entryBytes = 112
)

// Memory is a Store in the process. When it is full, it drops the users whose last action arrived
// longest ago.
type Memory struct {
	limit int

	mu      sync.Mutex
	users   map[User]*list.Element
	order   list.List // of *history, by the last arrival
	bytes   int
	evicted int
}

type history struct {
	user    User
	entries []Entry // never changed, but replaced
	lastMS  int64   // of the last arrival
	bytes   int
}

// NewMemory returns a store that takes at most limit bytes.
func NewMemory(limit int) *Memory { return &Memory{limit: limit, users: map[User]*list.Element{}} }

// Add implements Store.
func (m *Memory) Add(_ context.Context, user User, actions []Action, now time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	entries := m.listAlive(user, now)
	for _, a := range actions {
		at := slices.IndexFunc(entries, func(e Entry) bool { return e.Action == a })
		if at >= 0 && a.TimeMS != 0 {
			continue
		}
		if at >= 0 {
			entries = slices.Delete(entries, at, at+1)
		}
		entries = append(entries, Entry{a, now.UnixMilli()})
	}
	// The copy frees the spare capacity, which the estimate does not count.
	h := &history{user: user, entries: slices.Clone(keepLatest(entries)), lastMS: now.UnixMilli(), bytes: userBytes}
	for _, e := range h.entries {
		h.bytes += entryBytes + len(e.Item) + len(e.Type) + len(e.Surface)
	}
	m.dropUser(user)
	m.users[user] = m.order.PushBack(h)
	m.bytes += h.bytes
	for m.bytes > m.limit {
		m.dropUser(m.order.Front().Value.(*history).user)
		m.evicted++
	}
	return nil
}

// Read implements Store.
func (m *Memory) Read(_ context.Context, user User, now time.Time) ([]Entry, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.listAlive(user, now), nil
}

func (m *Memory) listAlive(user User, now time.Time) []Entry {
	element := m.users[user]
	if element == nil {
		return nil
	}
	expiredMS := now.Add(-Lifetime).UnixMilli()
	entries := slices.Clone(element.Value.(*history).entries)
	return slices.DeleteFunc(entries, func(e Entry) bool { return e.ArrivedMS <= expiredMS })
}

// Forget implements Store.
func (m *Memory) Forget(_ context.Context, users []User) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, user := range users {
		m.dropUser(user)
	}
	return nil
}

// DropExpired frees the users who have no action alive.
func (m *Memory) DropExpired(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.order.Len() > 0 {
		oldest := m.order.Front().Value.(*history)
		if oldest.lastMS > now.Add(-Lifetime).UnixMilli() {
			return
		}
		m.dropUser(oldest.user)
	}
}

func (m *Memory) dropUser(user User) {
	if element := m.users[user]; element != nil {
		m.bytes -= m.order.Remove(element).(*history).bytes
		delete(m.users, user)
	}
}

// Usage returns the bytes in use, and how many users were dropped for lack of room.
func (m *Memory) Usage() (bytes, evicted int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.bytes, m.evicted
}

// Close implements Store.
func (m *Memory) Close() error { return nil }
