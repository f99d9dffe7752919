package identity

import (
	"io"
	"net"
	"sync"

	"github.com/ringleader-dev/ringleader/internal/rawcall"
)

// bulkBytes is what a bulk connection sends with one system call.
const bulkBytes = 256 << 10

// bulkConn is a connection below TLS that carries gradients. TLS sends each record of 16 KiB with a
// separate system call, which wakes the receiver each time. bulkConn collects the records that
// belong to one Write. Reading ahead was tried too, but saved nothing.
type bulkConn struct {
	net.Conn
	socket     io.ReadWriter // moves the bytes of Conn; see useRawCalls
	mu         sync.Mutex
	collecting bool
	out        []byte // collected
}

// useRawCalls bypasses the wrappers around the socket, which only watch the handshake. The
// handshake must be over, and nobody may use the connection yet.
func (b *bulkConn) useRawCalls() {
	c := b.Conn
	for {
		wrapper, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		c = wrapper.NetConn()
	}
	b.socket = rawcall.Wrap(c)
}

// Read implements net.Conn.
func (b *bulkConn) Read(p []byte) (int, error) { return b.socket.Read(p) }

// Write implements net.Conn. TLS also writes outside of a Write, to answer its peer.
func (b *bulkConn) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.collecting {
		return b.socket.Write(p)
	}
	b.out = append(b.out, p...)
	if len(b.out) < bulkBytes {
		return len(p), nil
	}
	return len(p), b.sendCollectedLocked()
}

// NetConn returns the connection below.
func (b *bulkConn) NetConn() net.Conn { return b.Conn }

func (b *bulkConn) startCollecting() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.collecting = true
}

// sendCollected sends what was collected.
func (b *bulkConn) sendCollected() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.collecting = false
	return b.sendCollectedLocked()
}

func (b *bulkConn) sendCollectedLocked() error {
	if len(b.out) == 0 {
		return nil
	}
	_, err := b.socket.Write(b.out)
	b.out = b.out[:0]
	return err
}
