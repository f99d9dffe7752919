package grpclink

import (
	"context"

	"github.com/ringleader-dev/ringleader/allreduce"
)

// frameQueue is one end's view of the frames in shared memory. Sending and receiving need no system
// call while both ends are busy. counter.go says how an end sleeps and is woken.
type frameQueue struct {
	*sharedMemory
	position uint64          // number of frames that this end has sent, or has finished reading
	frame    allreduce.Frame // the frame that Recv returned last
	held     bool            // the slot of frame is still in use

	offer  regionOffer // of the sending end
	region *peerRegion // of the receiving end
}

// newFrameQueue returns nil if m is nil.
func newFrameQueue(m *sharedMemory) *frameQueue {
	if m == nil {
		return nil
	}
	return &frameQueue{sharedMemory: m, region: new(peerRegion)}
}

// hasFreeSlot reports whether a slot is free for the next frame.
func (q *frameQueue) hasFreeSlot() bool { return q.position-q.taken.n.Load() < window }

// hasFrame reports whether a frame has arrived that this end has not read.
func (q *frameQueue) hasFrame() bool { return q.sent.n.Load() != q.position }

// sendShared sends a frame through shared memory.
func (l *link) sendShared(ctx context.Context, f *allreduce.Frame) error {
	q := l.sharedOut
	if err := l.awaitCounter(ctx, &q.taken, q.hasFreeSlot); err != nil {
		return err
	}
	slot := int(q.position % window)
	at := q.offer.placePayload(f, q.mapped.Load())
	if q.places[slot] = at; at.inPlace == 0 {
		f.CopyTo(q.payloadSlot(slot)[:f.Payload.Len()])
	}
	putHeader(q.headers[slot][:], f)
	q.position++
	ringOrder.Add(1)
	l.publishCounter(&q.sent, q.position)
	return nil
}

// receiveShared frees the slot of the previous frame and returns the next frame from shared memory.
func (l *link) receiveShared(ctx context.Context) (*allreduce.Frame, error) {
	q := l.sharedIn
	if q.held {
		q.held = false
		q.position++
		l.publishCounter(&q.taken, q.position)
	}
	if l.Err() == nil {
		if err := l.awaitCounter(ctx, &q.sent, q.hasFrame); err != nil && ctx.Err() != nil {
			return nil, err
		}
	}
	if !q.hasFrame() || !l.canDeliver() {
		return nil, l.Err()
	}
	if q.sent.n.Load()-q.position > window {
		l.endLink(errCredit, false)
		return nil, l.Err()
	}
	if err := q.readFrame(); err != nil {
		l.endLink(err, false)
		return nil, l.Err()
	}
	ringOrder.Load()
	q.held = true
	return &q.frame, nil
}

// readFrame sets frame to the next frame, which has arrived.
func (q *frameQueue) readFrame() error {
	slot := int(q.position % window)
	// copied, because the peer could change them after they have been checked
	head, at := q.headers[slot], q.places[slot]
	n, err := parseHeader(&q.frame, head[:])
	if err != nil {
		return err
	}
	// In a transfer this end has created the memory, and does not know the peer's process.
	if q.creator != 0 && q.region.mapIfNew(q.creator, at.region) {
		q.mapped.Store(at.region.number)
	}
	payload := q.payloadSlot(slot)[:n]
	if q.frame.Proved = at.inPlace != 0; q.frame.Proved {
		payload, err = q.region.findPayload(at, n)
	}
	q.frame.Payload = append(q.frame.Payload[:0], payload)
	return err
}
