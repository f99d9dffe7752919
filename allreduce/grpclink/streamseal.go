package grpclink

import (
	"context"
	"slices"

	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/internal/pack24"
	"github.com/ringleader-dev/ringleader/internal/identity"
)

// A stream between machines is sealed: TLS authenticates each of its bytes. Its gradients then
// need no CRC, and can be packed, as on an encrypted bulk connection.

// keySealed is "yes" in the response header if the acceptor takes the frames of sealedMessage.
const keySealed = "ringleader-sealed"

// sealedAt is the byte of a frame's header that is 1 if the frame has no CRC.
const sealedAt = 56

// isSealed reports whether TLS protects the connection of a stream. A unix socket uses TLS only for
// its handshake.
func isSealed(stream context.Context) bool {
	p, ok := peer.FromContext(stream)
	if !ok {
		return false
	}
	_, hadHandshake := p.AuthInfo.(identity.Caller)
	return hadHandshake && p.Addr.Network() == pathTCP
}

func acceptsSealed(header metadata.MD) bool {
	return slices.Equal(header.Get(keySealed), []string{"yes"})
}

// sealedMessage is frameMessage for a gradient on a sealed stream.
func sealedMessage(f *allreduce.Frame) *message {
	payload := joinBuffers(f.Payload)
	buf := buffers.Get(frameHeader + len(payload))
	f.CRC = 0
	putHeader(*buf, f)
	(*buf)[sealedAt] = 1
	packedEnd := frameHeader + pack24.Size(len(payload))
	// A word that does not fit is corrupted, and must reach the totals as it is: see packPayload.
	if f.Narrow && len(payload)%4 == 0 && pack24.Pack((*buf)[frameHeader:packedEnd], payload) {
		(*buf)[packedAt] = 1
		*buf = (*buf)[:packedEnd]
	} else {
		copy((*buf)[frameHeader:], payload)
	}
	f.Omitted = frameHeader + len(payload) - len(*buf)
	return &message{out: mem.NewBuffer(buf, buffers)}
}

// deliverHeld returns the frame that the link has taken from its inbox. A packed payload is
// restored, in dst if that has its length.
func (l *link) deliverHeld(dst []byte) *allreduce.Frame {
	f := &l.held.Frame
	f.Proved = l.held.lacksCRC && l.sealed
	if f.Omitted == 0 {
		return f
	}
	if n := f.Payload.Len() + f.Omitted; len(dst) != n {
		l.unpacked = slices.Grow(l.unpacked[:0], n)
		dst = l.unpacked[:n]
	}
	unpackBuffers(dst, f.Payload)
	f.Payload = append(f.Payload[:0], dst)
	return f
}

// unpackBuffers is pack24.Unpack for a payload whose buffers may end within a word.
func unpackBuffers(words []byte, packed allreduce.Payload) {
	var split [3]byte // a word that began in an earlier buffer
	held := 0
	for _, buffer := range packed {
		if held > 0 {
			n := copy(split[held:], buffer)
			held += n
			buffer = buffer[n:]
			if held < len(split) {
				continue
			}
			pack24.Unpack(words[:4], split[:])
			words = words[4:]
		}
		whole := len(buffer) / 3
		pack24.Unpack(words[:4*whole], buffer[:3*whole])
		words = words[4*whole:]
		held = copy(split[:], buffer[3*whole:])
	}
}
