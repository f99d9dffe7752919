package memlink

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader/allreduce"
)

// ErrCut is the error of both ends after Cut.
var ErrCut = errors.New("connection reset")

// Hook is called with a copy of each frame before the peer receives it. It may change the copy and
// may block until ctx ends. If it returns false, the frame is dropped.
type Hook func(ctx context.Context, f *allreduce.Frame) bool

type faults struct {
	killed atomic.Bool
	hook   atomic.Pointer[Hook]
	freeze sync.Once
	frozen chan struct{}
}

// OnSend installs a hook for the frames that this end sends. It replaces the previous hook.
func (l *Link) OnSend(h Hook) { l.hook.Store(&h) }

// Drop returns a hook that drops frame n, counted from 0.
func Drop(n int64) Hook {
	var seen atomic.Int64
	return func(context.Context, *allreduce.Frame) bool { return seen.Add(1)-1 != n }
}

// Corrupt returns a hook that flips one bit of frame n, counted from 0. The bit is in the payload,
// or in the checksum if the payload is empty.
func Corrupt(n int64) Hook {
	var seen atomic.Int64
	return func(_ context.Context, f *allreduce.Frame) bool {
		if seen.Add(1)-1 != n {
			return true
		}
		if all := f.Payload[0]; len(all) > 0 { // the copy has a single buffer
			all[len(all)/2] ^= 0x10
		} else {
			f.CRC ^= 1
		}
		return true
	}
}

// Alter returns a hook that calls change for every frame, for example to modify the tag.
func Alter(change func(*allreduce.Frame)) Hook {
	return func(_ context.Context, f *allreduce.Frame) bool {
		change(f)
		return true
	}
}

// Cut breaks the link like a lost connection: the peer receives no cause, and buffered frames are
// lost.
func (l *Link) Cut() {
	l.endLink(ErrCut, false)
	l.peer.endLink(ErrCut, false)
}

// Kill cuts all the ends of a process at once. If they were cut one by one, the process could
// notice the first cut, and blame its neighbour through the other ends.
func Kill(ends ...*Link) {
	for _, l := range ends {
		l.killed.Store(true)
	}
	for _, l := range ends {
		l.Cut()
	}
}

// Freeze simulates a stopped process: this end sends no more frames or heartbeats, and its Send
// blocks until the link ends.
func (l *Link) Freeze() { l.freeze.Do(func() { close(l.frozen) }) }

func (l *Link) isFrozen() bool {
	select {
	case <-l.frozen:
		return true
	default:
		return false
	}
}

func (l *Link) waitForEnd(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-l.done:
		return l.Err()
	}
}
