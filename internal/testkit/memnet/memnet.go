// Package memnet implements a network in memory, for tests of whole clusters on fake time. It has
// hosts with addresses and connections between them, and tests can cut connections.
package memnet

import (
	"context"
	"fmt"
	"net"
	"sync"
	"syscall"

	"google.golang.org/grpc/test/bufconn"
)

// Network connects hosts. Create it with New. Its methods may be called from several goroutines.
type Network struct {
	mu    sync.Mutex
	hosts map[string]*bufconn.Listener
	off   map[string]bool
	apart map[[2]string]bool // pairs of partitioned hosts, in alphabetical order
	wires map[*wire]bool
	tap   func([]byte) // gets the sent bytes in pieces; may be nil
}

// wire is the dialling end of a connection between two hosts.
type wire struct {
	net.Conn
	from, to string
	n        *Network
	tap      func([]byte)
}

// New returns a network without hosts.
func New() *Network {
	return &Network{hosts: map[string]*bufconn.Listener{}, off: map[string]bool{}, apart: map[[2]string]bool{}, wires: map[*wire]bool{}}
}

// Listen adds a host to the network, or replaces the listener of a host.
func (n *Network) Listen(addr string) (net.Listener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := bufconn.Listen(1 << 20)
	n.hosts[addr] = l
	return named{l, addr}, nil
}

// named is a listener with an address.
type named struct {
	net.Listener
	addr string
}

func (l named) Addr() net.Addr { return address(l.addr) }

type address string

func (address) Network() string  { return "mem" }
func (a address) String() string { return string(a) }

// Dialer returns a function that connects from a host to other hosts. Unknown and disconnected
// hosts refuse connections immediately.
func (n *Network) Dialer(from string) func(ctx context.Context, to string) (net.Conn, error) {
	return func(ctx context.Context, to string) (net.Conn, error) {
		n.mu.Lock()
		host, off := n.hosts[to], n.off[from] || n.off[to] || n.apart[hostPair(from, to)]
		n.mu.Unlock()
		if host == nil || off {
			return nil, fmt.Errorf("dial %s from %s: %w", to, from, syscall.ECONNREFUSED)
		}
		c, err := host.DialContext(ctx)
		if err != nil {
			return nil, fmt.Errorf("dial %s from %s: %w", to, from, err)
		}
		n.mu.Lock()
		w := &wire{c, from, to, n, n.tap}
		n.wires[w] = true
		n.mu.Unlock()
		return w, nil
	}
}

// Cut disconnects a host from all others, as a broken cable or a power failure does, or connects it
// again.
func (n *Network) Cut(host string, off bool) {
	n.mu.Lock()
	n.off[host] = off
	n.mu.Unlock()
	if off {
		n.closeConns(func(w *wire) bool { return w.from == host || w.to == host })
	}
}

// Partition disconnects two hosts from each other, or connects them again. All other hosts still
// reach both.
func (n *Network) Partition(a, b string, off bool) {
	n.mu.Lock()
	n.apart[hostPair(a, b)] = off
	n.mu.Unlock()
	if off {
		n.closeConns(func(w *wire) bool { return hostPair(w.from, w.to) == hostPair(a, b) })
	}
}

func hostPair(a, b string) [2]string { return [2]string{min(a, b), max(a, b)} }

// closeConns closes the connections that which selects.
func (n *Network) closeConns(which func(*wire) bool) {
	n.mu.Lock()
	var broken []*wire
	for w := range n.wires {
		if which(w) {
			broken = append(broken, w)
		}
	}
	n.mu.Unlock()
	for _, w := range broken {
		// Both ends see the end of the connection, so the error is not needed.
		_ = w.Close()
	}
}

// IsCut reports whether a host is disconnected.
func (n *Network) IsCut(host string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.off[host]
}

// Tap passes all bytes of later connections to a function. Several goroutines call the function.
func (n *Network) Tap(f func([]byte)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tap = f
}

// Read implements net.Conn.
func (w *wire) Read(b []byte) (int, error) {
	k, err := w.Conn.Read(b)
	if w.tap != nil {
		w.tap(b[:k])
	}
	return k, err
}

// Write implements net.Conn.
func (w *wire) Write(b []byte) (int, error) {
	if w.tap != nil {
		w.tap(b)
	}
	return w.Conn.Write(b)
}

// Close closes the connection and removes it from the network.
func (w *wire) Close() error {
	w.n.mu.Lock()
	delete(w.n.wires, w)
	w.n.mu.Unlock()
	return w.Conn.Close()
}
