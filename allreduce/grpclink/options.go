// Package grpclink implements allreduce.Link over gRPC streams, with its own encoding. Payloads
// travel beside the stream where they can: in shared memory, or on several TCP connections.
package grpclink

import (
	"math/bits"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/experimental"

	"github.com/ringleader-dev/ringleader/allreduce"
)

// Large buffers and fixed flow-control windows nearly double the throughput of gRPC's defaults
// (measured on loopback). Larger buffers than these no longer stay in a core's cache between two
// copies. Reading needs no buffer of gRPC's, which would only add a copy: the connections of
// package identity have their own.
const (
	bufferBytes  = 256 << 10
	streamWindow = 8 << 20
	connWindow   = 32 << 20
	maxMessage   = frameHeader + allreduce.MaxPayload
)

// ServerOptions returns the options for a gRPC server on which a Server is registered. Other
// services on the same server keep their protobuf encoding.
func ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ForceServerCodecV2(rawCodec{}),
		grpc.MaxRecvMsgSize(maxMessage),
		grpc.ReadBufferSize(0),
		grpc.WriteBufferSize(bufferBytes),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connWindow),
		experimental.BufferPool(buffers),
	}
}

// DialOptions returns the options for connections that are passed to Dial.
func DialOptions() []grpc.DialOption {
	retry := backoff.DefaultConfig
	// Reconnect quickly to a member that has just been restarted.
	retry.BaseDelay, retry.MaxDelay = 50*time.Millisecond, time.Second
	return []grpc.DialOption{
		grpc.WithReadBufferSize(0),
		grpc.WithWriteBufferSize(bufferBytes),
		grpc.WithStaticStreamWindowSize(streamWindow),
		grpc.WithStaticConnWindowSize(connWindow),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: retry, MinConnectTimeout: 2 * time.Second}),
		experimental.WithBufferPool(buffers),
	}
}

func callOptions() []grpc.CallOption {
	return []grpc.CallOption{
		grpc.ForceCodecV2(rawCodec{}),
		grpc.MaxCallRecvMsgSize(maxMessage),
	}
}

// pool implements mem.BufferPool with buffers whose sizes are powers of two. Unlike gRPC's own pool
// it does not clear buffers, which took a quarter of the receiver's time.
type pool struct{ classes [maxClass + 1]sync.Pool }

const (
	minClass = 10
	maxClass = 24
)

var buffers = new(pool)

// Get implements mem.BufferPool.
func (p *pool) Get(n int) *[]byte {
	class := max(minClass, bits.Len(uint(max(n, 1)-1)))
	if class > maxClass {
		b := make([]byte, n)
		return &b
	}
	if b, ok := p.classes[class].Get().(*[]byte); ok {
		*b = (*b)[:n]
		return b
	}
	b := make([]byte, n, 1<<class)
	return &b
}

// Put implements mem.BufferPool.
func (p *pool) Put(b *[]byte) {
	if class := bits.Len(uint(cap(*b))) - 1; class >= minClass && class <= maxClass && cap(*b) == 1<<class {
		p.classes[class].Put(b)
	}
}
