package fates

import (
	"context"
	"net"
	"strings"
	"sync"
	"time"
)

// cable is a link of the ring that breaks at one of its writes. It then loses all data for a while,
// and resets the connections that have lost some. New connections work.
type cable struct {
	from, to string // workers
	// The worker "to" also hears nothing on its other link, so that no verdict reaches it.
	deafens bool

	mu      sync.Mutex
	armed   bool
	writes  int // that still pass
	brokeAt time.Time
}

// lossTime is how long a broken cable loses data.
const lossTime = 100 * time.Millisecond

func (k *cable) breakAfter(writes int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.armed, k.writes = true, writes
}

func (k *cable) hasBroken() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return !k.brokeAt.IsZero()
}

// losesData tells whether a write or a read on a connection is lost.
func (k *cable) losesData(on net.Conn, write bool) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.armed && write {
		if k.writes--; k.writes < 0 {
			k.armed, k.brokeAt = false, time.Now()
		}
	}
	rest := time.Until(k.brokeAt.Add(lossTime))
	if rest > 0 {
		time.AfterFunc(rest, func() { _ = on.Close() }) // it may be closed already
	}
	return rest > 0
}

type dialer = func(context.Context, string) (net.Conn, error)

// wrapDial puts the cable into the connections of a worker to other workers.
func (k *cable) wrapDial(worker string, dial dialer) dialer {
	return func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := dial(ctx, address)
		if err != nil || !strings.HasPrefix(address, "w") {
			return conn, err
		}
		return &cabledConn{conn, k, worker == k.from && address == k.to+":1", worker == k.to && k.deafens}, nil
	}
}

type cabledConn struct {
	net.Conn
	cable         *cable
	writes, reads bool // go through the cable
}

func (c *cabledConn) Write(b []byte) (int, error) {
	if c.writes && c.cable.losesData(c.Conn, true) {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c *cabledConn) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		if err != nil || !c.reads || !c.cable.losesData(c.Conn, false) {
			return n, err
		}
	}
}
