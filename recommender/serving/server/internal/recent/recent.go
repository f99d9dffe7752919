// Package recent remembers what users have done since a server's data set ended, in memory or in a
// Redis that several servers share. It is no training log: it forgets actions when they are old,
// when a user has many, and when it runs out of room.
package recent

import (
	"cmp"
	"context"
	"crypto/sha256"
	"slices"
	"time"
)

// What a store keeps of each user.
const (
	MostActions = 100
	Lifetime    = 72 * time.Hour // from an action's arrival
)

// User is the hash of a user's id. Data sets know erased users only by this hash, so it is all that
// a server has when it must forget one.
type User = [sha256.Size]byte

// Action is something that a user did. Equal values are the same action.
type Action struct {
	Item     string  `json:"i"`
	Type     string  `json:"a"`
	Surface  string  `json:"s"`
	TimeMS   int64   `json:"t"` // 0: the client gave no time
	Duration float32 `json:"d"`
}

// Entry is a stored action.
type Entry struct {
	Action
	ArrivedMS int64
}

// Store keeps the MostActions latest actions of each user, by their time or else their arrival. A
// repeated action is stored once: one with a time keeps its first arrival, and one without gets the
// new arrival. Several goroutines may use a store.
type Store interface {
	// Add stores actions that arrive now. It takes at most MostActions, see SelectLatest.
	Add(ctx context.Context, user User, actions []Action, now time.Time) error
	// Read returns the actions that are still alive now, in the order of their arrival.
	Read(ctx context.Context, user User, now time.Time) ([]Entry, error)
	// Forget drops all actions of some users.
	Forget(ctx context.Context, users []User) error
	Close() error
}

// SelectLatest returns the actions that a store would keep, if they arrived together now.
func SelectLatest(actions []Action, now time.Time) []Action {
	var entries []Entry
	seen := map[Action]bool{}
	for _, a := range slices.Backward(actions) {
		if !seen[a] {
			seen[a] = true
			entries = append(entries, Entry{a, now.UnixMilli()})
		}
	}
	slices.Reverse(entries)
	var latest []Action
	for _, e := range keepLatest(entries) {
		latest = append(latest, e.Action)
	}
	return latest
}

// keepLatest returns the MostActions latest entries, in their order. It may change its argument.
func keepLatest(entries []Entry) []Entry {
	if len(entries) <= MostActions {
		return entries
	}
	byTime := slices.Clone(entries)
	slices.SortStableFunc(byTime, func(a, b Entry) int {
		return cmp.Compare(cmp.Or(a.TimeMS, a.ArrivedMS), cmp.Or(b.TimeMS, b.ArrivedMS))
	})
	isKept := map[Action]bool{}
	for _, e := range byTime[len(byTime)-MostActions:] {
		isKept[e.Action] = true
	}
	return slices.DeleteFunc(entries, func(e Entry) bool { return !isKept[e.Action] })
}
