package grpclink

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/allreduce"
)

// flowReceiver receives the frames of a link, whole from the first flow or in pieces from several.
type flowReceiver struct {
	awaited atomic.Uint64 // number of the frame that receive waits for, from 1; or 0
	moved   atomic.Bool   // bytes have arrived on some flow since the last heartbeat

	mu    sync.Mutex
	flows []*bulkReceiver // only grows

	// The goroutine that receives owns the other fields.
	frames    uint64 // received, whole or in pieces
	cutFrames uint32 // received in pieces
	first     piece  // of the frame whose pieces are arriving; zero between frames
	arrived   [maxFlows]bool
	lengths   [maxFlows]int // of the pieces, as their headers say
	joined    []byte        // room for a payload
	frame     allreduce.Frame
}

// addFlow adds the flow with this number. Flows arrive in order.
func (r *flowReceiver) addFlow(number int, flow *bulkReceiver) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if number != len(r.flows) {
		return false
	}
	flow.moved = &r.moved
	r.flows = append(r.flows, flow)
	return true
}

func (r *flowReceiver) openFlows() []*bulkReceiver {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.flows
}

// receive is like bulkReceiver.receive.
func (r *flowReceiver) receive(ctx context.Context, into []byte) (f *allreduce.Frame, err error) {
	r.awaited.Store(r.frames + 1)
	defer r.awaited.Store(0)
	if r.first.count != 0 {
		into = nil // an interrupted call has left its pieces in joined
	} else if err := r.beginFrame(ctx); err != nil {
		return nil, err
	}
	if r.first.count == 0 {
		f, err = r.openFlows()[0].receive(ctx, into)
	} else {
		f, err = r.joinPieces(ctx, into)
	}
	if err == nil {
		r.frames++
	}
	return f, err
}

// beginFrame reads the next header of the first flow. It is proved only with its payload.
func (r *flowReceiver) beginFrame(ctx context.Context) error {
	lead := r.openFlows()[0]
	if err := lead.awaitHeader(ctx); err != nil {
		return err
	}
	first := parsePiece(lead.header[:])
	if first.count == 0 {
		return nil
	}
	if err := first.checkFirst(r.cutFrames, len(r.openFlows())); err != nil {
		return err
	}
	r.first, r.arrived, r.frame.Tag = first, [maxFlows]bool{}, allreduce.ParseTag(lead.header[8:])
	return nil
}

// joinPieces receives the missing pieces of the frame, each in a goroutine of its own.
func (r *flowReceiver) joinPieces(ctx context.Context, into []byte) (*allreduce.Frame, error) {
	r.joined = slices.Grow(r.joined[:0], r.first.frameBytes)[:r.first.frameBytes]
	payload := r.joined
	if len(into) == len(payload) {
		payload = into
	}
	pieces, ctx := errgroup.WithContext(ctx)
	pieces.Go(func() error { return r.beginPieces(ctx, pieces, payload) })
	if err := pieces.Wait(); err != nil {
		copy(r.joined, payload) // the next call may have other memory
		return nil, err
	}
	r.frame.Omitted = 0
	for _, flow := range r.openFlows()[:r.first.count] {
		r.frame.Omitted += flow.frame.Omitted
	}
	r.first = piece{}
	r.cutFrames++
	r.frame.Payload, r.frame.Proved = append(r.frame.Payload[:0], payload), true
	return &r.frame, nil
}

// beginPieces reads the headers in order, since a piece begins where the one before it ends.
func (r *flowReceiver) beginPieces(ctx context.Context, pieces *errgroup.Group, rest []byte) (err error) {
	for i, flow := range r.openFlows()[:r.first.count] {
		if !r.arrived[i] {
			if err := flow.awaitHeader(ctx); err != nil {
				return err
			}
			if r.lengths[i], err = parseHeader(&flow.frame, flow.header[:]); err != nil {
				return err
			}
			n := r.lengths[i]
			if n > len(rest) || i == r.first.count-1 && n < len(rest) {
				return fmt.Errorf("frame %w: piece %d of %d has %d bytes, and %d are left", allreduce.ErrCorrupted, i, r.first.count, n, len(rest))
			}
			part := rest[:n]
			pieces.Go(func() error { return r.receivePiece(ctx, flow, r.first.sibling(i), part) })
		}
		rest = rest[r.lengths[i]:]
	}
	return nil
}

// receivePiece receives a piece into its part of the payload. A flow proves that a piece is
// unchanged, but in clear not that it is the one that is due.
func (r *flowReceiver) receivePiece(ctx context.Context, flow *bulkReceiver, due piece, part []byte) error {
	f, err := flow.receive(ctx, part)
	if err != nil {
		return err
	}
	got := parsePiece(flow.header[:])
	if !f.Proved || got != due || f.Tag != r.frame.Tag || len(f.Payload[0]) != len(part) {
		return fmt.Errorf("frame %w: %+v of %s, want %+v of %s", allreduce.ErrCorrupted, got, f.Tag, due, r.frame.Tag)
	}
	if unsafe.SliceData(f.Payload[0]) != unsafe.SliceData(part) { // after an interruption
		copy(part, f.Payload[0])
	}
	r.arrived[due.index] = true
	return nil
}

func (r *flowReceiver) close() {
	for _, flow := range r.openFlows() {
		_ = flow.Close() // nothing is read any more
	}
}
