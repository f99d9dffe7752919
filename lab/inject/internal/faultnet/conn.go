package faultnet

import (
	"net"
	"sync"
	"time"
)

// conn is a connection with the faults of its network.
type conn struct {
	net.Conn
	network *Network
	address string // that this process dialed; empty: the peer dialed
	once    sync.Once
	closed  chan struct{}
}

// waitOutage returns when the connection works, or an error when this process has closed it.
func (c *conn) waitOutage() error {
	for {
		o := c.network.outageOf(c.address)
		if o == nil {
			return nil
		}
		select {
		case <-o.over:
		case <-c.closed:
			return net.ErrClosed
		}
	}
}

// Read implements net.Conn. Data that arrives during an outage is returned after it.
func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if closed := c.waitOutage(); closed != nil {
		return 0, closed
	}
	return n, err
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	if err := c.waitOutage(); err != nil {
		return 0, err
	}
	if c.network.losesWrite(c) {
		return len(b), nil
	}
	delay, flip := c.network.nextWrite(len(b))
	if delay > 0 {
		select {
		case <-time.After(delay):
		case <-c.closed:
			return 0, net.ErrClosed
		}
	}
	if flip {
		b = append([]byte(nil), b...)
		b[len(b)/2] ^= 1 << 3
	}
	return c.Conn.Write(b)
}

// nextWrite returns the faults of the next write.
func (n *Network) nextWrite(size int) (delay time.Duration, flip bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delay = n.delay
	if n.loses {
		if n.sent++; n.sent%lossEvery == 0 {
			delay += retransmit
		}
	}
	if n.flips && size >= minFlipped {
		flip, n.flips = true, false
	}
	return delay, flip
}

// Close implements net.Conn. During an outage the peer hears of the end only after the outage.
func (c *conn) Close() (err error) {
	err = net.ErrClosed
	c.once.Do(func() {
		close(c.closed)
		c.network.mu.Lock()
		defer c.network.mu.Unlock()
		o := c.network.outageLocked(c.address)
		if o == nil {
			err = c.Conn.Close()
			return
		}
		err = c.Conn.SetDeadline(time.Unix(1, 0)) // ends waiting reads and writes
		o.closed = append(o.closed, c.Conn)
	})
	return err
}
