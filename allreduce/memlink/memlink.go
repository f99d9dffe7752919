// Package memlink implements allreduce.Link in memory, for tests. Tests can inject faults and can
// run on fake time.
package memlink

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader/allreduce"
)

// depth is the number of frames that each direction buffers.
const depth = 4

// Link is one end of a pair. Its faults (see faults.go) affect the frames that this end sends.
type Link struct {
	peer      *Link
	in        chan *allreduce.Frame // written by the peer's Send
	free      chan *allreduce.Frame // frames that this end has read, for reuse by the peer
	held      *allreduce.Frame      // the frame that Recv returned last
	heartbeat atomic.Uint64         // newest value from the peer
	done      chan struct{}

	mu  sync.Mutex
	err error // not nil after done is closed
	// the peer ended the link as planned: frames that it sent before are still delivered
	drain bool

	faults
}

var _ allreduce.Link = (*Link)(nil)

// Pair returns the two ends of a link.
func Pair() (a, b *Link) {
	a, b = newLink(), newLink()
	a.peer, b.peer = b, a
	return a, b
}

func newLink() *Link {
	return &Link{
		in:     make(chan *allreduce.Frame, depth),
		free:   make(chan *allreduce.Frame, depth+1),
		done:   make(chan struct{}),
		faults: faults{frozen: make(chan struct{})},
	}
}

// Send implements allreduce.Link.
func (l *Link) Send(ctx context.Context, f *allreduce.Frame) error {
	if l.isFrozen() {
		return l.waitForEnd(ctx)
	}
	frame := l.copyFrame(f)
	if hook := l.hook.Load(); hook != nil && !(*hook)(ctx, frame) {
		return l.Err()
	}
	if err := l.Err(); err != nil {
		return err
	}
	select {
	case l.peer.in <- frame:
		return nil
	case <-l.frozen:
		return l.waitForEnd(ctx)
	case <-ctx.Done():
		return ctx.Err()
	case <-l.done:
		return l.Err()
	}
}

func (l *Link) copyFrame(f *allreduce.Frame) *allreduce.Frame {
	var frame *allreduce.Frame
	select {
	case frame = <-l.peer.free:
	default:
		frame = &allreduce.Frame{Payload: allreduce.Payload{nil}}
	}
	frame.Payload[0] = slices.Grow(frame.Payload[0][:0], f.Payload.Len())[:f.Payload.Len()]
	f.CopyTo(frame.Payload[0])
	frame.Tag, frame.CRC = f.Tag, f.CRC
	return frame
}

// Room implements allreduce.Link.
func (l *Link) Room() bool { return !l.isFrozen() && len(l.peer.in) < depth }

// Recv implements allreduce.Link.
func (l *Link) Recv(ctx context.Context) (*allreduce.Frame, error) {
	l.recycleFrame()
	if l.Err() != nil {
		return l.receiveRemaining()
	}
	select {
	case l.held = <-l.in:
		return l.held, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-l.done:
		return l.receiveRemaining()
	}
}

// recycleFrame lets the peer reuse the frame that the last Recv returned.
func (l *Link) recycleFrame() {
	if l.held == nil {
		return
	}
	select {
	case l.free <- l.held:
	default:
	}
	l.held = nil
}

// receiveRemaining returns a frame that the peer sent before a planned end, or the link's error.
func (l *Link) receiveRemaining() (*allreduce.Frame, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.drain {
		select {
		case l.held = <-l.in:
			return l.held, nil
		default:
		}
	}
	return nil, l.err
}

// SendHeartbeat implements allreduce.Link.
func (l *Link) SendHeartbeat(heartbeat uint64) {
	if !l.isFrozen() && l.Err() == nil {
		l.peer.heartbeat.Store(heartbeat)
	}
}

// Heartbeat implements allreduce.Link.
func (l *Link) Heartbeat() uint64 { return l.heartbeat.Load() }

// Done implements allreduce.Link.
func (l *Link) Done() <-chan struct{} { return l.done }

// Err implements allreduce.Link.
func (l *Link) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// Close implements allreduce.Link. The peer already has all frames that were sent.
func (l *Link) Close(cause error) error {
	if cause == nil {
		cause = allreduce.ErrPlanned
	}
	if l.endLink(cause, false) && !l.killed.Load() {
		// The encoding limits the cause to the information that a real transport can carry.
		told := allreduce.UnmarshalCause(allreduce.MarshalCause(cause))
		l.peer.endLink(told, told == allreduce.ErrPlanned)
	}
	return nil
}

// endLink ends this end of the link. It returns false if the link had already ended.
func (l *Link) endLink(err error, drain bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		return false
	}
	l.err, l.drain = err, drain
	close(l.done)
	return true
}
