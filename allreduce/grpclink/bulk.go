package grpclink

import (
	"bufio"
	"context"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/internal/rawcall"
)

// A bulk connection carries the frames of a link in one direction, beside the stream. A frame is a
// header of bulkHeader bytes, the payload, and a tag of sealBytes if the connection is encrypted.
// The payload of an encrypted frame is sealed, and the tag proves payload and header.
const bulkHeader = 64 // frameHeader, 5 zero bytes; but see hashAt, packedAt and piece.put

// bulkConn is a connection after the handshake of both ends.
type bulkConn struct {
	net.Conn          // as it was accepted or dialled; closes the connection
	raw      net.Conn // the socket
	seal     *sealer  // nil: payloads travel in clear, with a hash
}

// ringOrder makes each send happen before each later receive, in Go's memory model. A member
// overwrites a chunk only after the chunk has gone around the ring. The race detector cannot see
// that order in writev, vmsplice, raw reads or the memory of other processes.
var ringOrder atomic.Uint32

// bulkSender sends frames. One goroutine uses it.
type bulkSender struct {
	*bulkConn
	splicer *splicer // for lent payloads in clear, or nil
	bursts  bool     // pieces go through a burstWriter
	header  [bulkHeader]byte
	vector  [3][]byte // room for the parts of a frame
	sealed  []byte    // the encrypted or packed frame
	unsent  []byte    // the rest of a frame whose sending was interrupted
}

// send writes a frame to the socket. It returns when the system has the whole frame, so that the
// caller may reuse the payload unless it is lent. If ctx ends meanwhile, the next call sends the
// rest of the frame.
func (b *bulkSender) send(ctx context.Context, f *allreduce.Frame) error {
	return b.sendPiece(ctx, f, piece{})
}

// sendPiece is send for a frame whose payload is a piece of a larger one.
func (b *bulkSender) sendPiece(ctx context.Context, f *allreduce.Frame, p piece) error {
	f.CRC = 0
	putHeader(b.header[:], f)
	p.put(b.header[:])
	payload := joinBuffers(f.Payload)
	if f.Narrow {
		payload = b.packPayload(payload)
	}
	f.Omitted = f.Payload.Len() - len(payload)
	if b.seal == nil {
		putHash(b.header[:], payload)
	}
	ringOrder.Add(1)
	parts := net.Buffers(b.vector[:0])
	if len(b.unsent) > 0 {
		parts = append(parts, b.unsent)
	}
	defer interruptAfter(ctx, b.raw.SetWriteDeadline)()
	switch {
	case b.splicer != nil && f.Lent && len(parts) == 0 && len(f.Payload) == 1 && f.Omitted == 0:
		// Only the caller's own buffer is lent, not a copy that joinBuffers or packPayload made.
		header, rest := b.splicer.sendFrame(b.header[:], payload)
		if len(header)+len(rest) == 0 {
			return nil // an empty write would fail if the peer has ended the link since
		}
		parts = append(parts, header, rest)
	case b.seal == nil:
		parts = append(parts, b.header[:], payload)
	default:
		sealed, err := b.seal.sealFrame(b.sealed[:0], b.header[:], payload)
		if err != nil {
			return err
		}
		b.sealed = sealed
		ringOrder.Add(1) // sealing has read the payload
		parts = append(parts, sealed)
	}
	to := io.Writer(b.raw)
	if tcp, ok := b.raw.(*net.TCPConn); ok && b.bursts && p.count > 0 {
		to = burstWriter{tcp}
	}
	_, err := parts.WriteTo(to)
	b.unsent = nil
	if err != nil && ctx.Err() != nil {
		b.unsent = slices.Concat(parts...)
		return ctx.Err()
	}
	return err
}

// joinBuffers returns a payload in one buffer. The payloads of a ring are in one already.
func joinBuffers(p allreduce.Payload) []byte {
	if len(p) == 1 {
		return p[0]
	}
	return slices.Concat(p...)
}

// close closes the connection. With drop, the system discards lent payloads that it has not sent:
// their memory may get another content.
func (b *bulkSender) close(drop bool) {
	if b.splicer != nil {
		defer b.splicer.close()
		if drop {
			_ = b.splicer.conn.SetLinger(0) // fails only if the socket is closed
		}
	}
	_ = b.Close() // the peer has been told through the stream, or the link is broken
}

// bulkReceiver receives frames. One goroutine uses it.
type bulkReceiver struct {
	*bulkConn
	in       *bufio.Reader // reads headers and small frames ahead; large payloads pass it by
	header   [bulkHeader]byte
	buffer   []byte // room for the payload and its tag
	unpacked []byte // room for the words of a packed payload
	// Bytes of the next frame that have arrived: of its header, and of its payload in buffer.
	headed, filled int
	frame          allreduce.Frame
	moved          *atomic.Bool // set when bytes arrive
}

// aheadBytes is the size of the buffer behind bulkReceiver.in.
const aheadBytes = 4 << 10

func newBulkReceiver(c *bulkConn) *bulkReceiver {
	return &bulkReceiver{bulkConn: c, in: bufio.NewReaderSize(rawcall.Wrap(c.raw), aheadBytes), moved: new(atomic.Bool)}
}

// awaitHeader returns when the header of the next frame has arrived.
func (b *bulkReceiver) awaitHeader(ctx context.Context) error {
	defer interruptAfter(ctx, b.raw.SetReadDeadline)()
	return b.fill(ctx, b.header[:], &b.headed)
}

// receive returns the next frame, which is valid until the next call. A payload with the length of
// into is received there. If ctx ends meanwhile, the next call goes on.
func (b *bulkReceiver) receive(ctx context.Context, into []byte) (*allreduce.Frame, error) {
	defer interruptAfter(ctx, b.raw.SetReadDeadline)()
	if err := b.fill(ctx, b.header[:], &b.headed); err != nil {
		return nil, err
	}
	ringOrder.Load()
	n, err := parseHeader(&b.frame, b.header[:])
	if err != nil {
		return nil, err
	}
	if b.frame.Omitted, err = countOmitted(b.header[:], n); err != nil {
		return nil, err
	}
	n -= b.frame.Omitted
	if len(b.buffer) < n+sealBytes {
		b.buffer = append(make([]byte, 0, n+sealBytes), b.buffer[:b.filled]...)[:n+sealBytes]
	}
	payload := b.buffer[:n]
	if len(into) == n && b.filled == 0 && b.frame.Omitted == 0 {
		payload = into
	}
	if b.seal != nil {
		sealed := b.buffer[:n+sealBytes]
		if err := b.fill(ctx, sealed, &b.filled); err != nil {
			return nil, err
		}
		if err := b.seal.openFrame(payload, b.header[:], sealed); err != nil {
			return nil, err
		}
	} else if err := b.fill(ctx, payload, &b.filled); err != nil {
		copy(b.buffer, payload[:b.filled]) // the next call may have other memory
		return nil, err
	}
	b.headed, b.filled = 0, 0
	b.frame.Payload = append(b.frame.Payload[:0], payload)
	if b.seal == nil {
		if err := checkHash(b.header[:], payload); err != nil {
			return nil, err
		}
	}
	if b.frame.Omitted > 0 {
		b.unpackPayload(into)
	}
	b.frame.Proved = true
	return &b.frame, nil
}

// fill reads until to is full. filled counts the bytes that it has.
func (b *bulkReceiver) fill(ctx context.Context, to []byte, filled *int) error {
	for *filled < len(to) {
		n, err := b.in.Read(to[*filled:])
		*filled += n
		b.moved.Store(true)
		if err != nil && ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// interruptAfter sets a deadline in the past when ctx ends, which ends a blocked call of a
// connection. The caller calls release after its own call. The connection then has no deadline
// again.
func interruptAfter(ctx context.Context, setDeadline func(time.Time) error) (release func()) {
	if ctx.Done() == nil {
		return func() {}
	}
	done := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(done)
		_ = setDeadline(time.Unix(1, 0)) // fails only if the connection is closed
	})
	return func() {
		if !stop() {
			<-done
			_ = setDeadline(time.Time{})
		}
	}
}
