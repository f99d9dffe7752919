package valkeytest

import (
	"testing"

	"go.uber.org/goleak"
)

// Lingering is an argument for goleak.VerifyTestMain in packages whose tests stop a server. After
// many failed dials, the Redis client probes the server once a second, and only notices on waking
// that it has been closed. That is longer than goleak waits.
type Lingering struct{ M *testing.M }

// Run runs the tests, and then gives their goroutines about a minute to end.
func (l Lingering) Run() int {
	code := l.M.Run()
	for range 100 { // a search that finds a goroutine takes about half a second
		if code != 0 || goleak.Find() == nil {
			break
		}
	}
	return code
}
