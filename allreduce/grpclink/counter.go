package grpclink

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// counter is a number in shared memory that one end writes and the other end waits for. It fills a
// whole cache line, so that the two ends do not slow each other down.
type counter struct {
	n         atomic.Uint64
	peerWaits atomic.Uint32 // how the peer sleeps until the counter changes; 0: it does not
	hasFutex  atomic.Uint32 // always 1, because version 0.14 reads it
	_         [64 - 16]byte
}

// Values of counter.peerWaits.
const (
	waitsOnStream = 1 // for a wakeup message
	waitsOnFutex  = 2 // in futex(2), on peerWaits itself
)

// An end that waits for a counter checks it spinRounds times, then sleeps on a futex for at most
// futexLimit, and then waits for a message. A futex wakes one thread where a message wakes four
// goroutines, but it does not notice the end of a context or link.
const (
	spinRounds = 8
	futexLimit = 3 * time.Millisecond
)

// Operations of futex(2), for memory that processes share.
const (
	futexWait = 0
	futexWake = 1
)

// publishCounter stores a new counter value and wakes the peer if it waits for this counter.
func (l *link) publishCounter(c *counter, n uint64) {
	c.hasFutex.Store(1)
	c.n.Store(n)
	switch c.peerWaits.Swap(0) {
	case waitsOnFutex:
		_, _, _ = unix.RawSyscall(unix.SYS_FUTEX, uintptr(unsafe.Pointer(&c.peerWaits)), futexWake, 1)
	case waitsOnStream:
		// If the write fails, the stream has ended and readMessages gets the error.
		_ = l.writeMessage(wakeupMessage)
	}
}

// awaitCounter blocks until ready returns true, which depends on c, a counter of the peer.
// peerWaits is set before the last check of ready, so that no wake-up is lost.
func (l *link) awaitCounter(ctx context.Context, c *counter, ready func() bool) error {
	for range spinRounds {
		if ready() {
			return nil
		}
		runtime.Gosched()
	}
	if c.awaitFutex(ready) {
		return nil
	}
	for {
		c.peerWaits.Store(waitsOnStream)
		if ready() {
			return nil
		}
		select {
		case <-l.wakeups:
		case <-ctx.Done():
			return ctx.Err()
		case <-l.done:
			return l.Err()
		}
	}
}

// awaitFutex sleeps until the peer changes the counter, for at most futexLimit, and returns ready.
func (c *counter) awaitFutex(ready func() bool) bool {
	if c.peerWaits.Store(waitsOnFutex); ready() {
		return true
	}
	limit := unix.NsecToTimespec(futexLimit.Nanoseconds())
	// Every error means that the sleep has ended or has not begun.
	_, _, _ = unix.Syscall6(unix.SYS_FUTEX, uintptr(unsafe.Pointer(&c.peerWaits)), futexWait, waitsOnFutex,
		uintptr(unsafe.Pointer(&limit)), 0, 0)
	return ready()
}
