package grpclink

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"testing"

	"github.com/ringleader-dev/ringleader/allreduce"
)

// clearPair returns the ends of a bulk connection in clear, with small buffers in its sockets.
func clearPair(t *testing.T) (*bulkSender, *bulkReceiver) {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	a, err := net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	b, err := l.AcceptTCP()
	if err != nil {
		t.Fatal(err)
	}
	out, outErr := newBulkConn(a, true)
	in, inErr := newBulkConn(b, true)
	if err := errors.Join(outErr, inErr, a.SetWriteBuffer(200<<10), b.SetReadBuffer(200<<10)); err != nil {
		t.Fatal(err)
	}
	sender := &bulkSender{bulkConn: out, splicer: newSplicer(a)}
	t.Cleanup(func() { sender.close(true); _ = b.Close() })
	if sender.splicer == nil {
		t.Skip("the system has no large pipe")
	}
	return sender, newBulkReceiver(in)
}

// lentFrame returns a frame with n random bytes, which begin in the middle of a page.
func lentFrame(n int) *allreduce.Frame {
	payload := make([]byte, n+24)[24:]
	_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(payload)
	return &allreduce.Frame{Tag: allreduce.Tag{Chunk: uint32(n)}, Payload: allreduce.Payload{payload}, Lent: true}
}

func sendAsync(ctx context.Context, s *bulkSender, f *allreduce.Frame) <-chan error {
	sent := make(chan error, 1)
	go func() { sent <- s.send(ctx, f) }()
	return sent
}

// receiveLent receives the frames that lentFrame makes of the sizes, and awaits their sending.
func receiveLent(t *testing.T, r *bulkReceiver, sent <-chan error, sizes ...int) {
	t.Helper()
	for _, n := range sizes {
		f, err := r.receive(t.Context(), nil)
		if want := lentFrame(n); err != nil || f.Tag != want.Tag || !bytes.Equal(f.Payload[0], want.Payload[0]) {
			t.Fatalf("the frame of %d bytes has not arrived as it was sent: %v", n, err)
		}
	}
	if err := <-sent; err != nil {
		t.Fatal(err)
	}
}

func TestLentFrames(t *testing.T) {
	s, r := clearPair(t)
	for range 2 {
		for _, n := range []int{0, minSplice - 1, minSplice, pipeBytes, pipeBytes + 1, allreduce.MaxPayload} {
			receiveLent(t, r, sendAsync(t.Context(), s, lentFrame(n)), n)
		}
		s.splicer.close() // without a pipe the frames are copied
	}
}

// endedConn refuses writes, like a connection that the peer has closed.
type endedConn struct{ net.Conn }

func (endedConn) Write([]byte) (int, error) { return 0, net.ErrClosed }

// The peer may end the link as soon as it has the last frame, before send has returned.
func TestNoWriteFollowsASplicedFrame(t *testing.T) {
	s, r := clearPair(t)
	s.raw = endedConn{s.raw}
	receiveLent(t, r, sendAsync(t.Context(), s, lentFrame(minSplice)), minSplice)
}

func TestInterruptedLentFrame(t *testing.T) {
	s, r := clearPair(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	sent := sendAsync(ctx, s, lentFrame(allreduce.MaxPayload))
	if _, err := r.in.Peek(1); err != nil {
		t.Fatal(err)
	}
	cancel()
	if err := <-sent; !errors.Is(err, context.Canceled) {
		t.Fatalf("a frame that does not fit into the sockets was sent with %v, want it interrupted", err)
	}
	receiveLent(t, r, sendAsync(t.Context(), s, lentFrame(minSplice)), allreduce.MaxPayload, minSplice)
}

// TestChangedLentFrame breaks the rule of Frame.Lent. The peer must not get the changed payload.
func TestChangedLentFrame(t *testing.T) {
	s, r := clearPair(t)
	f := lentFrame(minSplice)
	if err := s.send(t.Context(), f); err != nil {
		t.Fatal(err)
	}
	f.Payload[0][100]++
	got, err := r.receive(t.Context(), nil)
	if err == nil && bytes.Equal(got.Payload[0], lentFrame(minSplice).Payload[0]) {
		t.Skip("the system has copied the payload")
	}
	if !errors.Is(err, allreduce.ErrCorrupted) {
		t.Errorf("received with %v, want a corrupted frame", err)
	}
}

func TestHashFindsFlippedBits(t *testing.T) {
	frame := lentFrame(2000).Payload[0]
	header, payload := frame[:bulkHeader], frame[bulkHeader:]
	putHash(header, payload)
	if err := checkHash(header, payload); err != nil {
		t.Fatal(err)
	}
	for bit := range 8 * len(frame) {
		frame[bit/8] ^= 1 << (bit % 8)
		if checkHash(header, payload) == nil {
			t.Fatalf("bit %d has flipped unnoticed", bit)
		}
		frame[bit/8] ^= 1 << (bit % 8)
	}
}
