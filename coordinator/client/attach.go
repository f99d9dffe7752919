package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// ErrBacklog says that the outbox of an attachment is full.
var ErrBacklog = errors.New("too many messages wait for a leader")

// ErrClosed says that the attachment has ended.
var ErrClosed = errors.New("attachment is closed")

const (
	maxOutbox   = 256
	closingTime = time.Second // how long Close waits until queued messages are delivered
)

// Event is a message or a change of an attachment. Exactly one of Connected, Lost, Message and
// Warning is set.
type Event struct {
	// Connected says that a leader has registered the worker on a new stream. Messages that were
	// sent before may be lost: the worker must repeat PartsWritten and CheckpointFailed without an
	// answer. Register has already reported the Holding.
	Connected *rpcpb.Registered
	// Relay is set with Connected if the stream leads through the worker at this address.
	Relay string
	// Lost says why the stream ended. The attachment looks for another leader.
	Lost error
	// Message is any other message from the leader.
	Message *rpcpb.AttachResponse
	// Warning says why Options.ClusterFile could not be written.
	Warning error
}

// Attachment is a worker's stream to the leader. It reconnects when the leader changes.
type Attachment struct {
	c         *Client
	register  func() *rpcpb.Register
	heartbeat func() uint64
	load      atomic.Pointer[rpcpb.Load]

	cancel  context.CancelFunc
	closing chan struct{}
	once    sync.Once
	done    chan struct{}
	events  chan Event
	err     error // why the attachment ended; read after done

	mu    sync.Mutex
	queue []*rpcpb.AttachRequest
	wake  chan struct{} // capacity 1

	progressDue time.Time // when the newest queued Progress may leave

	relays  relays
	lineage lineageMemory
}

// A report costs the worker and the leader a tenth of a small model's step. So after a burst,
// reports of progress keep an interval.
const (
	progressBurst    = 100
	progressInterval = 50 * time.Millisecond
)

// Attach keeps a worker attached until ctx ends, Close is called, or the cluster refuses the worker
// for good (a wrong token, a contradictory Register). A goroutine of the attachment calls register
// for the first message of every new stream and heartbeat for every heartbeat. The caller must
// receive from Events.
func (c *Client) Attach(ctx context.Context, register func() *rpcpb.Register, beat func() uint64) *Attachment {
	ctx, cancel := context.WithCancel(ctx)
	a := &Attachment{
		c: c, register: register, heartbeat: beat, cancel: cancel, lineage: lineageMemory{file: c.o.ClusterFile},
		closing: make(chan struct{}), done: make(chan struct{}), events: make(chan Event, 64), wake: make(chan struct{}, 1),
	}
	go a.runSessions(ctx)
	return a
}

// Events returns the channel of events. The channel is closed when the attachment has ended.
func (a *Attachment) Events() <-chan Event { return a.events }

// Err waits for the end of the attachment and returns its reason, which is nil after Close.
func (a *Attachment) Err() error { <-a.done; return a.err }

// Send queues a message and does not wait. A newer Progress replaces a queued one. A frequent one
// stays queued for up to 50 ms, or until another message follows.
func (a *Attachment) Send(m *rpcpb.AttachRequest) error {
	select {
	case <-a.done:
		return ErrClosed
	case <-a.closing:
		return ErrClosed
	default:
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if m.GetProgress() != nil {
		for i, q := range a.queue {
			if q.GetProgress() != nil {
				a.queue[i] = m
				return nil
			}
		}
	}
	if len(a.queue) >= maxOutbox {
		return fmt.Errorf("send to leader: %w: %d", ErrBacklog, len(a.queue))
	}
	a.queue = append(a.queue, m)
	if m.GetProgress() != nil {
		if delay := a.delayProgress(); delay > 0 {
			time.AfterFunc(delay, a.wakeSender)
			return nil
		}
	}
	a.wakeSender()
	return nil
}

// delayProgress returns how long a new Progress waits in the queue. The caller holds mu.
func (a *Attachment) delayProgress() time.Duration {
	delay := min(max(time.Until(a.progressDue), -progressBurst*progressInterval), 0) + progressInterval
	a.progressDue = time.Now().Add(delay)
	return delay
}

// Close delivers queued messages for at most a second if a leader is connected, then ends the
// attachment.
func (a *Attachment) Close() error {
	a.once.Do(func() { close(a.closing) })
	defer time.AfterFunc(closingTime, a.cancel).Stop()
	<-a.done
	return a.err
}

// SetLoad sets the load that heartbeats report from now on. The caller must not change it later.
func (a *Attachment) SetLoad(load *rpcpb.Load) { a.load.Store(load) }

func (a *Attachment) wakeSender() {
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// popMessage returns the oldest queued message, or nil. Unless flush is set, a Progress that no
// message follows stays until it is due.
func (a *Attachment) popMessage(flush bool) *rpcpb.AttachRequest {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.queue) == 0 {
		return nil
	}
	m := a.queue[0]
	if !flush && len(a.queue) == 1 && m.GetProgress() != nil && time.Now().Before(a.progressDue) {
		return nil
	}
	a.queue = a.queue[1:]
	return m
}

func (a *Attachment) runSessions(ctx context.Context) {
	defer a.cancel()
	defer close(a.done)
	defer close(a.events)
	search := a.c.newLeaderSearch()
	told, lost := time.Now(), time.Now()
	for {
		addr := search.nextAddress()
		connected, err := a.attachDirectly(ctx, search, addr)
		if a.hasEnded(ctx, err) {
			return
		}
		err = a.followRefusal(ctx, err)
		if connected {
			told, lost = time.Now(), time.Now()
			a.emitEvent(ctx, Event{Lost: err})
		}
		if err := search.handleFailure(ctx, addr, err); a.hasEnded(ctx, err) {
			return
		}
		if time.Since(lost) > a.c.o.Attempt {
			if a.attachByRelay(ctx); a.hasEnded(ctx, nil) {
				return
			}
		}
		if time.Since(told) > a.c.o.Attempt { // report from time to time that no leader is found
			told = time.Now()
			a.emitEvent(ctx, Event{Lost: search.failureReport()})
		}
	}
}

// hasEnded reports whether the attachment has ended, and records the reason.
func (a *Attachment) hasEnded(ctx context.Context, err error) bool {
	select {
	case <-a.closing:
		return true
	default:
	}
	if ctx.Err() != nil {
		a.err = ctx.Err()
		return true
	}
	if err != nil && isFinal(err) {
		a.err = fmt.Errorf("attach to leader: %w", err)
		return true
	}
	return false
}

func (a *Attachment) emitEvent(ctx context.Context, e Event) {
	select {
	case a.events <- e:
	case <-ctx.Done():
	}
}

type attachStream = rpcpb.CoordinatorService_AttachClient

// attachDirectly is runSession with a coordinator.
func (a *Attachment) attachDirectly(ctx context.Context, search *leaderSearch, addr string) (connected bool, err error) {
	conn, err := a.c.connectionTo(addr)
	if err != nil {
		return false, err
	}
	defer a.c.attached.Store(nil)
	return a.runSession(ctx, conn, "", func() {
		search.rememberLeader(addr)
		a.c.attached.Store(conn)
	})
}

// runSession runs one stream. connected reports whether the leader registered the worker: then
// runSession has called found.
func (a *Attachment) runSession(ctx context.Context, conn *grpc.ClientConn, relay string, found func()) (connected bool, err error) {
	ctx, silence, stop := boundSilence(ctx, a.c.o.Attempt)
	defer stop()
	stream, err := rpcpb.NewCoordinatorServiceClient(conn).Attach(ctx)
	if err != nil {
		return false, cmp.Or(context.Cause(ctx), explainError(err))
	}
	sent := make(chan struct{})
	registered := make(chan time.Duration, 1)
	go func() {
		defer close(sent)
		a.sendMessages(ctx, stream, registered)
	}()
	defer func() { stop(); <-sent }()
	for {
		m, err := stream.Recv()
		if err != nil {
			return connected, cmp.Or(context.Cause(ctx), readAnswer(err, stream.Trailer()))
		}
		if err := a.lineage.remember(cmp.Or(m.GetRegistered().GetLineage(), m.GetHeartbeat().GetLineage())); err != nil {
			a.emitEvent(ctx, Event{Warning: err})
		}
		if r := m.GetRegistered(); r != nil && !connected {
			connected = true
			found()
			registered <- time.Duration(r.HeartbeatMs) * time.Millisecond
			a.emitEvent(ctx, Event{Connected: r, Relay: relay})
		} else if m.GetHeartbeat() == nil {
			a.emitEvent(ctx, Event{Message: m})
		}
		a.c.learnMembers(m.GetHeartbeat().GetCoordinators())
		silence.Reset(a.c.o.Attempt)
	}
}

// sendMessages registers the worker, then sends heartbeats and queued messages. It drops errors,
// since Recv returns the reason.
func (a *Attachment) sendMessages(ctx context.Context, stream attachStream, registered <-chan time.Duration) {
	reg := a.lineage.introduce(a.register())
	if stream.Send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Register{Register: reg}}) != nil {
		return
	}
	var every time.Duration
	select {
	case every = <-registered:
	case <-ctx.Done():
		return
	}
	beats := time.NewTicker(max(every, 10*time.Millisecond))
	defer beats.Stop()
	for {
		for m := a.popMessage(false); m != nil; m = a.popMessage(false) {
			if err := stream.Send(m); err != nil {
				return
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-a.wake:
		case <-beats.C:
			beat := &rpcpb.Heartbeat{Count: a.heartbeat(), Load: a.load.Load()}
			err := stream.Send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Heartbeat{Heartbeat: beat}})
			if err != nil && !errors.Is(err, io.EOF) {
				return
			}
		case <-a.closing:
			for m := a.popMessage(true); m != nil; m = a.popMessage(true) {
				if err := stream.Send(m); err != nil {
					return
				}
			}
			_ = stream.CloseSend() // the leader then ends the stream, and Recv returns
			return
		}
	}
}
