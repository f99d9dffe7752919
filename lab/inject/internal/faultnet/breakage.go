package faultnet

import (
	"slices"
	"time"
)

// breakage is a fault of connections that begins at a write.
type breakage struct {
	due    bool
	writes int      // that still pass
	spared []string // addresses whose connections are not affected
	until  time.Time
}

// lossTime is how long broken connections lose data.
const lossTime = 100 * time.Millisecond

// BreakAfter lets some more writes pass, and loses those of the next lossTime. The connections that
// have lost data then end. New connections work, and so do those to the spared addresses.
func (n *Network) BreakAfter(writes int, spared []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.breakage = breakage{due: true, writes: writes, spared: spared}
}

// losesWrite tells whether the next write on a connection is lost.
func (n *Network) losesWrite(c *conn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	b := &n.breakage
	if slices.Contains(b.spared, c.address) {
		return false
	}
	if b.due {
		if b.writes--; b.writes < 0 {
			b.due, b.until = false, time.Now().Add(lossTime)
		}
	}
	rest := time.Until(b.until)
	if rest > 0 {
		time.AfterFunc(rest, func() { _ = c.Conn.Close() }) // it may be closed already
	}
	return rest > 0
}
