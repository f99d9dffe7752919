package grpclink

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader/allreduce"
)

// window is the maximum number of frames in transit or in use per direction. The receiver grants
// credit only for frames that it has room for, so its reading goroutine never blocks, and
// heartbeats and the end of the link are never delayed by frames.
const window = 4

// linger is how long a closed link may take to inform its peer.
const linger = time.Second

// stream has the methods that client and server streams share.
type stream interface {
	SendMsg(m any) error
	RecvMsg(m any) error
}

// link is one end of a link. Both ends work alike. Three goroutines serve it: readMessages,
// writeMessages and serveStream. On the server, serveStream runs in the handler's goroutine.
type link struct {
	stream stream
	path   string // network of the connection: unix or tcp
	sealed bool   // both ends accept frames without a CRC in the stream; see streamseal.go
	// frames are sent through this queue in shared memory; nil: through the stream
	sharedOut *frameQueue
	// frames are received through this queue in shared memory; nil: from the stream
	sharedIn *frameQueue
	wakeups  chan struct{} // signals that the peer has changed a counter in shared memory

	clear       bool         // payloads on bulk connections are not encrypted
	bulkOut     *flowSender  // frames are sent through these connections; nil: not
	bulkIn      flowReceiver // frames are received through these connections once one has arrived
	bulkArrived chan struct{}

	credit   chan struct{}       // one element for each frame that may be sent
	outbox   chan *message       // frames for writeMessages; capacity: the window
	inbox    chan *receivedFrame // frames from readMessages; capacity: the window
	spare    chan *receivedFrame // frames for reuse by readMessages
	held     *receivedFrame      // the frame that Recv returned last
	unpacked []byte              // room for the words of a packed frame

	writing      sync.Mutex    // held while a message is written to the stream
	wake         chan struct{} // signals that a heartbeat or credit is waiting to be sent
	owed         atomic.Uint64 // credit that has not yet been granted to the peer
	heartbeatOut atomic.Uint64
	heartbeatIn  atomic.Uint64
	framesOut    atomic.Uint64 // frames that Send has begun to send

	done    chan struct{} // closed when the link has ended
	written chan struct{} // closed when writeMessages has returned
	read    chan struct{} // closed when readMessages has returned
	gone    chan struct{} // closed when serveStream has returned

	mu         sync.Mutex
	err        error // not nil after done is closed
	closedHere bool  // the link was ended by this end's Close
	flushed    bool  // the peer has received the end of the link
}

var _ allreduce.DirectLink = (*link)(nil)

func newLink(s stream, path string) *link {
	l := &link{
		path:        path,
		stream:      s,
		wakeups:     make(chan struct{}, 1),
		bulkArrived: make(chan struct{}),
		credit:      make(chan struct{}, window),
		outbox:      make(chan *message, window),
		inbox:       make(chan *receivedFrame, window),
		spare:       make(chan *receivedFrame, window+2),
		wake:        make(chan struct{}, 1),
		done:        make(chan struct{}),
		written:     make(chan struct{}),
		read:        make(chan struct{}),
		gone:        make(chan struct{}),
	}
	for range window {
		l.credit <- struct{}{}
	}
	return l
}

// Send implements allreduce.Link.
func (l *link) Send(ctx context.Context, f *allreduce.Frame) error {
	if n := f.Payload.Len(); n > allreduce.MaxPayload {
		return fmt.Errorf("send frame of %d bytes: want at most %d", n, allreduce.MaxPayload)
	}
	if err := l.Err(); err != nil {
		return err
	}
	l.framesOut.Add(1)
	if l.sharedOut != nil {
		return l.sendShared(ctx, f)
	}
	if l.bulkOut != nil {
		return l.sendBulk(ctx, f)
	}
	select {
	case <-l.credit:
	case <-ctx.Done():
		return ctx.Err()
	case <-l.done:
		return l.Err()
	}
	// This never blocks, because credit guarantees free capacity.
	l.outbox <- l.encodeFrame(f)
	return nil
}

// encodeFrame returns a frame as a message of the stream. Only lent frames, which are gradients,
// are long enough for a CRC to cost time.
func (l *link) encodeFrame(f *allreduce.Frame) *message {
	if l.sealed && f.Lent {
		return sealedMessage(f)
	}
	f.Omitted = 0
	return frameMessage(f)
}

// Room implements allreduce.Link.
func (l *link) Room() bool {
	if l.sharedOut != nil {
		return l.sharedOut.hasFreeSlot()
	}
	if l.bulkOut != nil {
		return false // the system does not tell
	}
	return len(l.credit) > 0
}

// ProvesFrames implements allreduce.DirectLink.
func (l *link) ProvesFrames() bool { return l.bulkOut != nil || l.sealed }

// Recv implements allreduce.Link.
func (l *link) Recv(ctx context.Context) (*allreduce.Frame, error) { return l.RecvInto(ctx, nil) }

// RecvInto implements allreduce.DirectLink.
func (l *link) RecvInto(ctx context.Context, dst []byte) (*allreduce.Frame, error) {
	if l.sharedIn != nil {
		return l.receiveShared(ctx)
	}
	l.recycleFrame()
	if l.receivesBulk() {
		return l.receiveBulk(ctx, dst)
	}
	if l.Err() != nil {
		return l.receiveRemaining(dst)
	}
	select {
	case <-l.bulkArrived:
		return l.receiveBulk(ctx, dst)
	case l.held = <-l.inbox:
		return l.deliverHeld(dst), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-l.done:
		return l.receiveRemaining(dst)
	}
}

// recycleFrame frees the frame that the last Recv returned and grants the peer credit for another
// one.
func (l *link) recycleFrame() {
	if l.held != nil {
		l.held.freePayload()
		l.owed.Add(1)
		l.wakeWriter()
		select {
		case l.spare <- l.held:
		default:
		}
		l.held = nil
	}
}

// receiveRemaining returns a frame that arrived before a planned end of the peer, or the link's
// error.
func (l *link) receiveRemaining(dst []byte) (*allreduce.Frame, error) {
	if l.canDeliver() {
		select {
		case l.held = <-l.inbox:
			return l.deliverHeld(dst), nil
		default:
		}
	}
	return nil, l.Err()
}

// canDeliver reports whether frames that have arrived may still be received. After the end of a
// link this is only the case if the peer ended it as planned.
func (l *link) canDeliver() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err == nil || !l.closedHere && errors.Is(l.err, allreduce.ErrPlanned)
}

// SendHeartbeat implements allreduce.Link.
func (l *link) SendHeartbeat(heartbeat uint64) {
	l.heartbeatOut.Store(heartbeat)
	l.wakeWriter()
}

func (l *link) wakeWriter() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// Heartbeat implements allreduce.Link.
func (l *link) Heartbeat() uint64 { return l.heartbeatIn.Load() }

// Done implements allreduce.Link.
func (l *link) Done() <-chan struct{} { return l.done }

// Err implements allreduce.Link.
func (l *link) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// Close implements allreduce.Link.
func (l *link) Close(cause error) error {
	if cause == nil {
		cause = allreduce.ErrPlanned
	}
	l.endLink(cause, true)
	if l.sharedIn != nil {
		l.sharedIn.region.close()
	}
	if !errors.Is(cause, allreduce.ErrPlanned) {
		return nil
	}
	<-l.gone
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closedHere && !l.flushed {
		return fmt.Errorf("close link: the peer did not confirm within %s", linger)
	}
	return nil
}

// endLink records why the link ended. Only the first call has an effect.
func (l *link) endLink(err error, mine bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		l.err, l.closedHere = err, mine
		close(l.done)
	}
	l.closeBulkLocked(mine)
}

// serveStream runs the link until it has ended and the peer knows, or until linger has passed. The
// caller must then end the stream, which also unblocks a pending read or write.
func (l *link) serveStream() {
	defer close(l.gone)
	if l.bulkOut != nil {
		ctx, cancel := context.WithCancel(context.Background())
		var flows sync.WaitGroup
		flows.Go(func() { l.serveFlows(ctx) })
		defer func() { cancel(); l.closeBulkOut(); flows.Wait() }()
	}
	go l.readMessages()
	go l.writeMessages()
	<-l.done
	timer := time.NewTimer(linger)
	defer timer.Stop()
	for _, part := range []<-chan struct{}{l.written, l.read} {
		select {
		case <-part:
		case <-timer.C:
			return
		}
	}
	l.mu.Lock()
	l.flushed = true
	l.mu.Unlock()
}
