package allreduce

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// BarrierBucket is the bucket number in the tags of a barrier. Sums use lower numbers.
const BarrierBucket = math.MaxUint32

// operation describes one collective operation to the ring. In every hop each member sends one
// segment to the next member and receives the preceding segment from the previous member. It sends
// the received segment in the next hop.
type operation struct {
	tag  Tag // Hop and Chunk are 0
	hops int
	loan
	// From this hop on, payloads replace the content of their chunks.
	gathers    int
	chunkCount func(segment int) int
	// chunkMemory returns the memory of a chunk. A received chunk must have the same length.
	chunkMemory func(segment, chunk int) []byte
	// consumeChunk processes a received payload of the correct length. It returns the wanted
	// checksums. If the payload turns out to be corrupted, the content of the chunk is undefined.
	consumeChunk func(hop, segment, chunk int, payload Payload, want checksums) (sum, next uint32)
}

// allReduce runs a reduce-scatter, after which each member has the complete sum of one segment, and
// then an all-gather.
func allReduce[T Number](
	ctx context.Context, g *Group, step ringleader.Step, bucket uint32, data []T, into combine[T], memory loan,
) error {
	if bucket >= BarrierBucket {
		return fmt.Errorf("reduce bucket %d: want less than %d", bucket, uint32(BarrierBucket))
	}
	p := newLayout(g.cfg, len(data), sizeOf[T]())
	chunk := func(segment, c int) []T {
		lo, hi := p.chunkRange(segment, c)
		return data[lo:hi]
	}
	return g.runOperation(ctx, operation{
		tag:         g.newTag(step, bucket),
		hops:        2 * (g.cfg.Size - 1),
		loan:        memory,
		gathers:     g.cfg.Size - 1,
		chunkCount:  p.chunkCount,
		chunkMemory: func(segment, c int) []byte { return littleendian.Bytes(chunk(segment, c)) },
		consumeChunk: func(hop, segment, c int, payload Payload, want checksums) (sum, next uint32) {
			if hop < g.cfg.Size-1 {
				return combinePayload(chunk(segment, c), payload, into, want)
			}
			sum = copyPayload(littleendian.Bytes(chunk(segment, c)), payload, want)
			return sum, sum
		},
	})
}

// Barrier returns when all members have called it. After hop h, a member knows that the h+1 members
// before it have entered the barrier.
func (g *Group) Barrier(ctx context.Context, step ringleader.Step) error {
	return g.runOperation(ctx, operation{
		tag:          g.newTag(step, BarrierBucket),
		hops:         g.cfg.Size - 1,
		chunkCount:   func(int) int { return 1 },
		chunkMemory:  func(int, int) []byte { return nil },
		consumeChunk: func(int, int, int, Payload, checksums) (sum, next uint32) { return 0, 0 },
	})
}

func (g *Group) newTag(step ringleader.Step, bucket uint32) Tag {
	return Tag{Job: g.cfg.Job, Generation: g.cfg.Generation, Step: step, Bucket: bucket}
}

// sentSegment returns the segment that this member sends in a hop. It receives the preceding one.
func (g *Group) sentSegment(hop int) int {
	n := g.cfg.Size
	return ((int(g.cfg.Rank)-hop)%n + n) % n
}

// runOperation receives chunks in the calling goroutine and forwards each chunk immediately if the
// link has room, while the chunk is still cached. Another goroutine sends the remaining chunks.
// Links have bounded buffers, so members that all sent first would deadlock.
func (g *Group) runOperation(ctx context.Context, r operation) error {
	if !g.busy.CompareAndSwap(false, true) {
		return ErrBusy
	}
	defer g.busy.Store(false)
	if err := g.Err(); err != nil || g.cfg.Size == 1 {
		return err
	}
	o := newChunkSender(g, &r)
	sent := make(chan bool)
	go func() { sent <- o.sendAll(ctx) }()
	ok := g.receiveChunks(ctx, &r, o)
	// An error of either direction ends the group, and so ends the other direction too.
	if !<-sent || !ok {
		return g.Err()
	}
	return nil
}

func (g *Group) receiveChunks(ctx context.Context, r *operation, o *chunkSender) bool {
	for hop := range r.hops {
		segment := g.sentSegment(hop + 1)
		for c := range r.chunkCount(segment) {
			memory, into := r.chunkMemory(segment, c), []byte(nil)
			if hop >= r.gathers {
				into = memory
			}
			f, err := g.prev.receiveFrame(ctx, into)
			if err != nil {
				g.endAfterError(ctx, g.prev, err)
				return false
			}
			due := r.tag
			due.Hop, due.Chunk = uint32(hop), uint32(c)
			want := checksums{received: !f.Proved, next: o.checks && hop+1 < r.hops}
			next, err := consumeFrame(f, due, len(memory), func() (sum, next uint32) {
				return r.consumeChunk(hop, segment, c, f.Payload, want)
			})
			if err != nil {
				g.endGroup(newCulpritFault(g.prev, "refused a frame", err))
				return false
			}
			g.cfg.Heartbeat.Add(1)
			o.forwardChunk(ctx, next)
		}
	}
	return true
}

// consumeFrame passes the payload of the expected frame to consume and verifies the checksum that
// consume computes.
func consumeFrame(f *Frame, due Tag, length int, consume func() (sum, next uint32)) (next uint32, err error) {
	if f.Tag != due || f.Payload.Len() != length {
		return 0, f.Check(due, length)
	}
	sum, next := consume()
	if f.Proved {
		return next, nil
	}
	return next, f.verifyChecksum(sum, due)
}

// endAfterError ends the group after an error on the link to n. If the caller's context ended, the
// fault names only the culprit in the context's cause, if there is one.
func (g *Group) endAfterError(ctx context.Context, n *neighbour, err error) {
	if ctxErr := ctx.Err(); ctxErr != nil && errors.Is(err, ctxErr) {
		fault, cause := (*Fault)(nil), context.Cause(ctx)
		if !errors.As(cause, &fault) {
			fault = &Fault{How: "operation was cancelled", Err: cause}
		}
		g.endGroup(fault)
		return
	}
	g.endGroup(g.linkFault(n, err))
}
