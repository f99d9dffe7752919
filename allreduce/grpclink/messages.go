package grpclink

import (
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/allreduce"
)

var errCredit = errors.New("the peer sent more than its credit allows")

// readMessages receives messages until the stream ends, soon after the end of the link.
func (l *link) readMessages() {
	defer close(l.read)
	for {
		m := message{frame: l.newFrame()}
		if err := l.stream.RecvMsg(&m); err != nil {
			l.endLink(fmt.Errorf("receive from peer: %w", err), false)
			return
		}
		if m.kind == kindEnd {
			l.endLink(allreduce.UnmarshalCause(m.cause), false)
			return
		}
		if !l.handleMessage(&m) {
			l.endLink(errCredit, false)
			return
		}
	}
}

// handleMessage processes a received message. It returns false if the peer exceeded its credit.
func (l *link) handleMessage(m *message) bool {
	switch m.kind {
	case kindFrame:
		select {
		case l.inbox <- m.frame:
		default:
			return false
		}
	case kindCredit:
		for range m.value {
			select {
			case l.credit <- struct{}{}:
			default:
				return false
			}
		}
		l.recycleUnused(m)
	case kindHeartbeat:
		if !l.bulkStalled(m.sent) {
			l.heartbeatIn.Store(m.value)
		}
		l.recycleUnused(m)
	case kindWakeup:
		select {
		case l.wakeups <- struct{}{}:
		default:
		}
		l.recycleUnused(m)
	}
	return true
}

func (l *link) newFrame() *receivedFrame {
	select {
	case f := <-l.spare:
		return f
	default:
		return new(receivedFrame)
	}
}

// recycleUnused keeps the frame of a message that turned out to have another kind.
func (l *link) recycleUnused(m *message) {
	select {
	case l.spare <- m.frame:
	default:
	}
}

// writeMessage sends a message on the stream.
func (l *link) writeMessage(m *message) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	return l.stream.SendMsg(m)
}

// writeMessages sends frames, heartbeats and credit, and finally the end of the link.
func (l *link) writeMessages() {
	defer close(l.written)
	var heartbeat uint64
	for {
		var err error
		select {
		case <-l.wake:
			err = l.writeSignals(&heartbeat)
		case m := <-l.outbox:
			err = l.writeMessage(m)
		case <-l.done:
			l.writeEnd()
			return
		}
		if err != nil {
			// readMessages receives the reason.
			return
		}
	}
}

// writeSignals sends pending credit and a new heartbeat value.
func (l *link) writeSignals(sent *uint64) error {
	if n := l.owed.Swap(0); n > 0 {
		if err := l.writeMessage(valueMessage(kindCredit, n, nil)); err != nil {
			return err
		}
	}
	if heartbeat := l.heartbeatOut.Load(); heartbeat != *sent {
		*sent = heartbeat
		return l.writeMessage(heartbeatMessage(heartbeat, l.framesOut.Load()))
	}
	return nil
}

// writeEnd informs the peer if this end closed the link. After a planned end it sends all queued
// frames first.
func (l *link) writeEnd() {
	l.mu.Lock()
	err, mine := l.err, l.closedHere
	l.mu.Unlock()
	if !mine {
		return
	}
	if l.bulkOut != nil {
		l.bulkOut.finish()
	}
	for errors.Is(err, allreduce.ErrPlanned) && len(l.outbox) > 0 {
		if l.writeMessage(<-l.outbox) != nil {
			return
		}
	}
	// If this fails, the stream has also ended for the peer.
	_ = l.writeMessage(valueMessage(kindEnd, 0, allreduce.MarshalCause(err)))
}
