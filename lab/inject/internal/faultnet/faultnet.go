// Package faultnet gives a process a TCP network with faults. The network can disconnect the
// process from some or all other processes, delay messages, lose packets, and flip a bit of a
// message. The package needs no special rights on the machine. Other processes see the same
// symptoms as with a broken cable.
package faultnet

import (
	"context"
	"net"
	"sync"
	"time"
)

// Network is the connection of one process to all others. The zero value has no faults. Its methods
// may be called from several goroutines.
type Network struct {
	mu         sync.Mutex
	outage     *outage            // of all connections; nil: connected
	partitions map[string]*outage // of the connections to an address
	delay      time.Duration
	loses      bool
	sent       int // writes since loses was set
	flips      bool
	breakage   breakage
}

// outage is a time without a connection.
type outage struct {
	over   chan struct{} // closed at its end
	closed []net.Conn    // closed by this process meanwhile; the peers hear of it at the end
}

func newOutage() *outage { return &outage{over: make(chan struct{})} }

func (o *outage) end() {
	close(o.over)
	for _, c := range o.closed {
		_ = c.Close() // this process does not use the connection any more
	}
}

// Disconnect takes the process off the network. Messages wait until Reconnect, as in kernels that
// retransmit.
func (n *Network) Disconnect() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.outage == nil {
		n.outage = newOutage()
	}
}

// Reconnect ends Disconnect.
func (n *Network) Reconnect() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.outage != nil {
		n.outage.end()
		n.outage = nil
	}
}

// Partition disconnects the process from an address: all connections that this process has dialed
// or will dial to the address. Two processes are separated when each has a partition from the
// other.
func (n *Network) Partition(address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.partitions == nil {
		n.partitions = map[string]*outage{}
	}
	if n.partitions[address] == nil {
		n.partitions[address] = newOutage()
	}
}

// Unite ends Partition.
func (n *Network) Unite(address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if o := n.partitions[address]; o != nil {
		o.end()
		delete(n.partitions, address)
	}
}

// SetDelay delays each write; 0 ends the delay.
func (n *Network) SetDelay(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delay = d
}

// SetLossy loses each lossEvery-th write, or ends the losses. TCP sends a lost packet again when
// its acknowledgement does not come, and later packets wait.
func (n *Network) SetLossy(on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.loses, n.sent = on, 0
}

const (
	lossEvery  = 16
	retransmit = 200 * time.Millisecond // the least time that Linux waits before it sends again
)

// FlipBit flips a bit of the next message of at least minFlipped bytes.
func (n *Network) FlipBit() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.flips = true
}

// minFlipped is the smallest message that FlipBit changes: shorter messages carry no tensors.
const minFlipped = 1 << 10

// WrapListener returns a listener whose connections have the faults of the network.
func (n *Network) WrapListener(l net.Listener) net.Listener { return listener{l, n} }

// Listen listens on a TCP address.
func (n *Network) Listen(address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	return n.WrapListener(l), nil
}

// Dial connects to a TCP address. During an outage Dial waits, as for an answer.
func (n *Network) Dial(ctx context.Context, address string) (net.Conn, error) {
	for o := n.outageOf(address); o != nil; o = n.outageOf(address) {
		select {
		case <-o.over:
		case <-ctx.Done():
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: ctx.Err()}
		}
	}
	c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return n.wrapConn(c, address), nil
}

// outageOf returns the outage of the connections to an address; nil: they work.
func (n *Network) outageOf(address string) *outage {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.outageLocked(address)
}

func (n *Network) outageLocked(address string) *outage {
	if n.outage != nil {
		return n.outage
	}
	return n.partitions[address]
}

func (n *Network) wrapConn(c net.Conn, address string) net.Conn {
	return &conn{Conn: c, network: n, address: address, closed: make(chan struct{})}
}

type listener struct {
	net.Listener
	network *Network
}

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.network.wrapConn(c, ""), nil
}
