package memnet

import (
	"context"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/test/bufconn"
)

// Packet is what one end of a connection has written. It is empty if it opens or closes one.
type Packet struct {
	Dialler, Acceptor string
	Opened            time.Time // when the connection was dialled
	Bytes             int
}

// Lossy adds partial faults to a Network. As with TCP, a lost packet holds up all later ones of its
// direction, and arrives when the fault has ended. A test must end its faults, or goroutines stay.
type Lossy struct {
	*Network

	mu      sync.Mutex
	loses   func(Packet) bool
	changed chan struct{} // closed when loses is replaced
}

// Lose replaces the fault. nil ends it.
func (n *Lossy) Lose(loses func(Packet) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.changed != nil {
		close(n.changed)
	}
	n.loses, n.changed = loses, make(chan struct{})
}

// awaitPassage returns when no fault holds a packet up, or ctx ends.
func (n *Lossy) awaitPassage(ctx context.Context, p Packet) error {
	for {
		n.mu.Lock()
		loses, changed := n.loses, n.changed
		n.mu.Unlock()
		if loses == nil || !loses(p) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Dialer is Network.Dialer for connections that suffer the faults.
func (n *Lossy) Dialer(from string) func(ctx context.Context, to string) (net.Conn, error) {
	return func(ctx context.Context, to string) (net.Conn, error) {
		p := Packet{Dialler: from, Acceptor: to, Opened: time.Now()}
		if err := n.awaitPassage(ctx, p); err != nil {
			return nil, err
		}
		far, err := n.Network.Dialer(from)(ctx, to)
		if err != nil {
			return nil, err
		}
		pair := bufconn.Listen(256 << 10)
		go func() {
			near, _ := pair.Accept() // fails only after Close
			go n.forward(p, far, near)
			n.forward(p, near, far)
		}()
		return pair.Dial()
	}
}

func (n *Lossy) forward(p Packet, from, to net.Conn) {
	defer to.Close()
	buffer := make([]byte, 32<<10)
	for err := error(nil); err == nil; {
		p.Bytes, err = from.Read(buffer)
		_ = n.awaitPassage(context.Background(), p) // this context does not end
		_, _ = to.Write(buffer[:p.Bytes])           // the other direction notices an error
	}
}
