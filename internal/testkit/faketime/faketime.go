// Package faketime runs tests on fake time.
package faketime

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// oneProcessor applies for the rest of the test binary's life, because the bubbles of parallel
// tests may overlap.
var oneProcessor = sync.OnceFunc(func() { runtime.GOMAXPROCS(1) })

// Test is synctest.Test on one processor.
//
// With several processors, the race detector sometimes ends the program with a fault. All timers of
// a bubble share one state of the race detector, and a timer runs on the goroutine that sets or
// checks it, so two threads may use this state concurrently
// (https://github.com/golang/go/issues/78156). One processor does not hide races, because the
// detector evaluates the order of synchronisation and not concurrent execution.
func Test(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	oneProcessor()
	synctest.Test(t, f)
}
