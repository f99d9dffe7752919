package grpclink

import (
	"encoding/binary"
	"errors"
	"fmt"

	"google.golang.org/grpc/encoding"
	// registers the codec that rawCodec uses for protobuf messages
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"

	"github.com/ringleader-dev/ringleader/allreduce"
)

// Message kinds. DESIGN.md in the parent directory describes the formats.
const (
	kindFrame     = 1 // frameHeader, payload
	kindCredit    = 2 // value: number of additional frames that the peer may send
	kindHeartbeat = 3 // value: heartbeat counter; the 7 bytes before it: frames sent, or 0
	kindEnd       = 4 // value 0, cause
	kindWakeup    = 5 // value 0: a counter in shared memory that this end waits for has changed
)

const (
	valueHeader = 16 // kind, 7 zero bytes, value
	// kind, 3 zero bytes, CRC, tag, payload length, 11 zero bytes. After gRPC's prefix of 5 bytes,
	// the payload begins at a multiple of 64 bytes.
	frameHeader = 59
)

// message is one message of a stream. rawCodec encodes it without protobuf.
type message struct {
	out mem.Buffer // set in messages to send

	kind  byte // set in received messages, as all fields below
	value uint64
	sent  uint64 // of a heartbeat
	cause []byte
	frame *receivedFrame // set if kind is kindFrame
}

// receivedFrame is a frame whose payload is in the buffers that gRPC read it into.
type receivedFrame struct {
	allreduce.Frame
	data mem.BufferSlice // owns the memory of the payload
	// lacksCRC means that the sender relies on the stream's seal.
	lacksCRC bool
}

// freePayload returns the payload's buffers to the pool.
func (r *receivedFrame) freePayload() {
	r.data.Free()
	r.data, r.Payload = r.data[:0], r.Payload[:0]
}

// valueMessage encodes a message of any kind except kindFrame.
func valueMessage(kind byte, value uint64, cause []byte) *message {
	b := make([]byte, 8, valueHeader+len(cause))
	b[0] = kind
	b = binary.LittleEndian.AppendUint64(b, value)
	return &message{out: mem.SliceBuffer(append(b, cause...))}
}

// heartbeatMessage encodes a heartbeat, with the number of frames that this end has begun to send.
func heartbeatMessage(heartbeat, sent uint64) *message {
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, valueHeader), sent<<8|kindHeartbeat)
	return &message{out: mem.SliceBuffer(binary.LittleEndian.AppendUint64(b, heartbeat))}
}

// wakeupMessage wakes a peer that waits for a counter in shared memory.
var wakeupMessage = valueMessage(kindWakeup, 0, nil)

// frameMessage copies a frame into a pooled buffer, which gRPC returns to the pool after writing
// it. This is the only copy on the sending side.
func frameMessage(f *allreduce.Frame) *message {
	buf := buffers.Get(frameHeader + f.Payload.Len())
	f.CopyTo((*buf)[frameHeader:])
	putHeader(*buf, f)
	return &message{out: mem.NewBuffer(buf, buffers)}
}

// putHeader writes the header of a frame whose CRC is set.
func putHeader(b []byte, f *allreduce.Frame) {
	clear(b[:frameHeader])
	b[0] = kindFrame
	binary.LittleEndian.PutUint32(b[4:], f.CRC)
	f.Tag.Append(b[8:8])
	binary.LittleEndian.PutUint32(b[44:], uint32(f.Payload.Len()))
}

// parseHeader reads a header that putHeader wrote and returns the payload length.
func parseHeader(f *allreduce.Frame, b []byte) (payload int, err error) {
	f.CRC, f.Tag = binary.LittleEndian.Uint32(b[4:]), allreduce.ParseTag(b[8:])
	if payload = int(binary.LittleEndian.Uint32(b[44:])); payload > allreduce.MaxPayload {
		err = fmt.Errorf("%w: payload of %d bytes, at most %d", errMessage, payload, allreduce.MaxPayload)
	}
	return payload, err
}

var errMessage = errors.New("malformed ring message")

func (m *message) parseMessage(data mem.BufferSlice) error {
	size := data.Len()
	if size < valueHeader {
		return fmt.Errorf("%w: %d bytes, want at least %d", errMessage, size, valueHeader)
	}
	if len(data[0].ReadOnlyData()) < min(size, frameHeader) {
		// The header is split, which our own sender never does.
		data = mem.BufferSlice{mem.SliceBuffer(data.Materialize())}
	}
	head := data[0].ReadOnlyData()
	m.kind, m.sent, m.value = head[0], binary.LittleEndian.Uint64(head)>>8, binary.LittleEndian.Uint64(head[8:])
	switch m.kind {
	case kindFrame:
		return m.frame.parseFrame(data, size)
	case kindCredit, kindHeartbeat, kindWakeup:
		return nil
	case kindEnd:
		m.cause = data.Materialize()[valueHeader:]
		return nil
	}
	return fmt.Errorf("%w: kind %d", errMessage, m.kind)
}

// parseFrame takes over the buffers in data. The first buffer contains the whole header.
func (r *receivedFrame) parseFrame(data mem.BufferSlice, size int) error {
	if size < frameHeader {
		return fmt.Errorf("%w: frame of %d bytes, want at least %d", errMessage, size, frameHeader)
	}
	n, err := parseHeader(&r.Frame, data[0].ReadOnlyData())
	if err != nil {
		return err
	}
	if r.Omitted, err = countOmitted(data[0].ReadOnlyData(), n); err != nil {
		return err
	}
	r.lacksCRC = data[0].ReadOnlyData()[sealedAt] == 1
	if n-r.Omitted != size-frameHeader {
		return fmt.Errorf("%w: payload of %d bytes in a message of %d", errMessage, n, size)
	}
	data.Ref()
	r.data = append(r.data[:0], data...)
	for i, b := range data {
		buffer := b.ReadOnlyData()
		if i == 0 {
			buffer = buffer[frameHeader:]
		}
		r.Payload = append(r.Payload, buffer)
	}
	return nil
}

// rawCodec encodes messages of this package itself and all other messages with protobuf, so that
// one server can offer both.
type rawCodec struct{}

// Name returns the codec's name, which appears in the content type of streams.
func (rawCodec) Name() string { return "ringleader-raw" }

// Marshal implements encoding.CodecV2.
func (rawCodec) Marshal(v any) (mem.BufferSlice, error) {
	if m, ok := v.(*message); ok {
		return mem.BufferSlice{m.out}, nil
	}
	return encoding.GetCodecV2(proto.Name).Marshal(v)
}

// Unmarshal implements encoding.CodecV2.
func (rawCodec) Unmarshal(data mem.BufferSlice, v any) error {
	if m, ok := v.(*message); ok {
		return m.parseMessage(data)
	}
	return encoding.GetCodecV2(proto.Name).Unmarshal(data, v)
}
