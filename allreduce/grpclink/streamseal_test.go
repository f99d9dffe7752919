package grpclink

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/grpc/mem"

	"github.com/ringleader-dev/ringleader/allreduce"
)

// receiveMessage passes a message to a link, in buffers of a size, and returns the link's frame.
func receiveMessage(t *testing.T, l *link, m *message, size int, dst []byte) *allreduce.Frame {
	t.Helper()
	encoded := m.out.ReadOnlyData()
	data := mem.BufferSlice{mem.SliceBuffer(encoded[:frameHeader])}
	for buffer := range slices.Chunk(encoded[frameHeader:], size) {
		data = append(data, mem.SliceBuffer(buffer))
	}
	in := message{frame: l.newFrame()}
	if err := in.parseMessage(data); err != nil || !l.handleMessage(&in) {
		t.Fatalf("the message is refused: %v", err)
	}
	f, err := l.RecvInto(t.Context(), dst)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// A narrow payload arrives unchanged wherever gRPC splits it, and also if a word does not fit.
func TestPackedFramesInTheStream(t *testing.T) {
	const n = 4 * 301
	l := newLink(nil, pathTCP)
	l.sealed = true
	random := rand.NewChaCha8([32]byte{})
	for i, size := range []int{1, 2, 3, 4, 5, 7, 100, 101, 200, n, n, 64} {
		words := make([]byte, n)
		_, _ = random.Read(words) // never fails
		for at := 0; at < n; at += 4 {
			words[at+3] = byte(int8(words[at+2]) >> 7)
		}
		omitted := n / 4
		if i >= 10 {
			words[403] ^= 4
			omitted = 0
		}
		out := &allreduce.Frame{Payload: allreduce.Payload{words}, Lent: true, Narrow: true}
		m := l.encodeFrame(out)
		if m.out.Len() != frameHeader+n-omitted || out.Omitted != omitted {
			t.Errorf("case %d: a message of %d bytes omits %d, expected %d", i, m.out.Len(), out.Omitted, omitted)
		}
		in := receiveMessage(t, l, m, size, make([]byte, i%2*n))
		if !in.Proved || in.Omitted != omitted || !bytes.Equal(slices.Concat(in.Payload...), words) {
			t.Errorf("case %d: other words have arrived in buffers of %d bytes", i, size)
		}
	}
}

// Only a receiver whose stream is sealed takes a frame without a CRC.
func TestUnsealedStreamNeedsTheCRC(t *testing.T) {
	out := &allreduce.Frame{Payload: allreduce.Payload{[]byte("gradient")}, Lent: true}
	in := receiveMessage(t, newLink(nil, pathTCP), sealedMessage(out), 8, nil)
	if err := in.Check(out.Tag, 8); !errors.Is(err, allreduce.ErrCorrupted) {
		t.Errorf("the check returns %v, expected a corrupted frame", err)
	}
}
