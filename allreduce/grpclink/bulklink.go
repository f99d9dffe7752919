package grpclink

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringleader-dev/ringleader/allreduce"
)

// sendBulk sends a frame through the bulk connection.
func (l *link) sendBulk(ctx context.Context, f *allreduce.Frame) error {
	if err := l.bulkOut.send(ctx, f); err != nil {
		return l.explainBulkError(ctx, err)
	}
	return nil
}

// receiveBulk returns the next frame from the bulk connection, as bulkReceiver.receive does.
func (l *link) receiveBulk(ctx context.Context, into []byte) (*allreduce.Frame, error) {
	if !l.canDeliver() {
		return nil, l.Err()
	}
	f, err := l.bulkIn.receive(ctx, into)
	if err != nil {
		return nil, l.explainBulkError(ctx, err)
	}
	return f, nil
}

// bulkStalled reports whether this end waits for one of the frames that the peer has sent, and has
// received no byte since the last call. The peer's heartbeat does not count then. So a bulk
// connection that loses all packets looks like a hang, as it does if the stream loses them too.
func (l *link) bulkStalled(sent uint64) bool {
	if !l.receivesBulk() {
		return false
	}
	moved, awaited := l.bulkIn.moved.Swap(false), l.bulkIn.awaited.Load()
	return !moved && awaited != 0 && awaited <= sent
}

// receivesBulk reports whether the bulk connection for receiving has arrived.
func (l *link) receivesBulk() bool {
	select {
	case <-l.bulkArrived:
		return true
	default:
		return false
	}
}

// explainBulkError returns the reason why a call on the bulk connection failed. The stream has the
// peer's reason for an end, which may arrive later than the end of the connection. If the stream
// goes on, the bulk connection was cut, and the link ends.
func (l *link) explainBulkError(ctx context.Context, err error) error {
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return err
	}
	timer := time.NewTimer(linger)
	defer timer.Stop()
	select {
	case <-l.done:
	case <-ctx.Done():
		return ctx.Err()
	case <-timer.C:
		l.endLink(fmt.Errorf("ring connection: %w", err), false)
	}
	return l.Err()
}

// receiveThroughBulk gives the link a flow to receive from. It returns false if the link has ended,
// or if another flow is due.
func (l *link) receiveThroughBulk(number int, b *bulkReceiver) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil || !l.bulkIn.addFlow(number, b) {
		return false
	}
	if number == 0 {
		close(l.bulkArrived)
	}
	return true
}

// closeBulkLocked closes the bulk connections when one end closes the link, which ends blocked
// calls. After a planned end by the peer, this end first reads the remaining frames. After a
// planned end by this end, the connection for sending stays open until the peer knows.
func (l *link) closeBulkLocked(mine bool) {
	planned := errors.Is(l.err, allreduce.ErrPlanned)
	if mine || !planned {
		l.bulkIn.close()
	}
	if l.bulkOut != nil && !(l.closedHere && planned) {
		l.bulkOut.close(true) // the peer reads nothing any more
	}
}

// closeBulkOut closes the connections for sending.
func (l *link) closeBulkOut() {
	if l.bulkOut != nil {
		l.bulkOut.close(false) // writeEnd has finished them, or the link is broken
	}
}
