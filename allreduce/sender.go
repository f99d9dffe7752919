package allreduce

import "context"

// chunkSender sends the chunks of one operation in order: first a segment of this member, then the
// chunks that it has received.
type chunkSender struct {
	r  *ring
	op *operation
	// ready has the checksum of each received chunk that may be forwarded. Its capacity covers all
	// chunks of the operation, so that receiving never blocks on sending.
	ready chan uint32
	wake  chan struct{} // signals that sendAll has work
	// checks means that the checksums of received chunks are computed for the link that forwards
	// them. Otherwise a link that needs one computes it.
	checks bool

	// sending is a lock, held while chunks are sent. It is a channel and not a mutex, because fake
	// time does not advance while a goroutine waits for a mutex.
	sending    chan struct{}
	hop, chunk int // the next chunk to send
	frame      Frame
}

func newChunkSender(r *ring, op *operation) *chunkSender {
	received := 0
	for hop := op.firstHop; hop < op.hops; hop++ {
		received += op.chunkCount(r.sentSegment(hop + 1))
	}
	return &chunkSender{
		r: r, op: op, hop: op.firstHop,
		checks:  op.region == nil && !ProvesFrames(r.next.link),
		ready:   make(chan uint32, received),
		wake:    make(chan struct{}, 1),
		sending: make(chan struct{}, 1),
		frame:   Frame{Payload: make(Payload, 1), Lent: op.lent, Region: op.region, Narrow: op.narrow},
	}
}

// sendAll sends the chunks for which the link had no room at first. It returns true when all chunks
// have been sent, and false when the group has ended.
func (o *chunkSender) sendAll(ctx context.Context) bool {
	for {
		all, ok := o.sendWaiting(ctx)
		if all || !ok {
			return ok
		}
		select {
		case <-o.wake:
		case <-o.r.g.done:
			return false
		}
	}
}

// forwardChunk marks a received chunk as ready to send and sends it if the link has room. sum is
// the checksum of the chunk's new content. It never blocks.
func (o *chunkSender) forwardChunk(ctx context.Context, sum uint32) {
	o.ready <- sum
	if all, _ := o.sendIfIdle(ctx); all || len(o.ready) > 0 {
		select {
		case o.wake <- struct{}{}:
		default:
		}
	}
}

// sendIfIdle sends ready chunks without blocking, unless another goroutine is sending.
func (o *chunkSender) sendIfIdle(ctx context.Context) (all, ok bool) {
	select {
	case o.sending <- struct{}{}:
		defer func() { <-o.sending }()
		return o.sendReady(ctx, false)
	default:
		return false, true
	}
}

func (o *chunkSender) sendWaiting(ctx context.Context) (all, ok bool) {
	o.sending <- struct{}{}
	defer func() { <-o.sending }()
	return o.sendReady(ctx, true)
}

// sendReady sends the chunks that are ready. all is true after the last chunk of the operation, ok
// is false if the group has ended. Unless wait is true, sendReady stops when the link has no room.
func (o *chunkSender) sendReady(ctx context.Context, wait bool) (all, ok bool) {
	r, g := o.r, o.r.g
	for ; o.hop < o.op.hops; o.hop, o.chunk = o.hop+1, 0 {
		segment := r.sentSegment(o.hop)
		for ; o.chunk < o.op.chunkCount(segment); o.chunk++ {
			if !wait && !r.next.link.Room() {
				return false, true
			}
			if o.hop > o.op.firstHop {
				select {
				case o.frame.payloadSum = <-o.ready:
					o.frame.summed = o.checks
				default:
					return false, true
				}
			}
			o.frame.Payload[0] = o.op.chunkMemory(segment, o.chunk)
			o.frame.Tag = o.op.tagOf(o.hop, o.chunk)
			if err := r.next.sendFrame(ctx, &o.frame); err != nil {
				g.endAfterError(ctx, r.next, err)
				return false, false
			}
			g.cfg.Heartbeat.Add(1)
		}
	}
	return true, true
}
