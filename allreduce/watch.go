package allreduce

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader"
)

// ticksPerHang is the number of ticks within the hang deadline. At each tick the watcher sends
// heartbeats and checks both neighbours, so a hang is detected at most one tick late.
const ticksPerHang = 20

// unawaitedTicks limits the idle ticks that count before this member starts to wait for the
// neighbour. The neighbour therefore has at least half of the deadline to react to a new wait.
const unawaitedTicks = ticksPerHang / 2

// neighbour is the group's view of a neighbour in one of its rings.
type neighbour struct {
	rank ringleader.Rank
	link Link

	// waits is odd while an operation waits for the neighbour. Each wait has its own number.
	waits  atomic.Uint64
	frames atomic.Uint64 // number of frames received

	// Values that the watcher saw at its last tick; used by the watcher only.
	wait, heartbeat, frame uint64
	idleTicks              int // consecutive ticks without progress
}

func (n *neighbour) sendFrame(ctx context.Context, f *Frame) error {
	n.waits.Add(1)
	defer n.waits.Add(1)
	return n.link.Send(ctx, f)
}

func (n *neighbour) receiveFrame(ctx context.Context, into []byte) (*Frame, error) {
	n.waits.Add(1)
	defer n.waits.Add(1)
	f, err := RecvInto(ctx, n.link, into)
	if err == nil {
		n.frames.Add(1)
	}
	return f, err
}

func (n *neighbour) isAwaited() bool { return n.waits.Load()%2 == 1 }

// countIdleTicks returns the number of consecutive ticks in which the neighbour has neither sent a
// frame or a new heartbeat value nor completed the current wait. Before a wait begins, at most
// unawaitedTicks count. The method counts ticks instead of reading the clock, because a process
// that was stopped must not blame its neighbours when it continues.
func (n *neighbour) countIdleTicks() int {
	wait, heartbeat, frame := n.waits.Load(), n.link.Heartbeat(), n.frames.Load()
	waiting := wait%2 == 1
	switch {
	case heartbeat != n.heartbeat || frame != n.frame:
		n.idleTicks = 0
	case waiting && wait == n.wait:
		n.idleTicks++
	default:
		n.idleTicks = min(n.idleTicks+1, unawaitedTicks)
	}
	n.wait, n.heartbeat, n.frame = wait, heartbeat, frame
	return n.idleTicks
}

// watchNeighbours sends heartbeats, and ends the group when a link breaks or a neighbour hangs.
func (r *ring) watchNeighbours() {
	g := r.g
	interval := g.cfg.Hang / ticksPerHang
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	next, prev := r.next.link.Done(), r.prev.link.Done()
	// The first value must not be 0, which means "no heartbeat yet".
	g.cfg.Heartbeat.Add(1)
	for {
		r.sendHeartbeats()
		select {
		case <-g.done:
			return
		case <-next:
			next = nil
			g.handleLinkEnd(r.next)
		case <-prev:
			prev = nil
			g.handleLinkEnd(r.prev)
		case <-ticker.C:
			g.endIfHung(r.next, interval)
			g.endIfHung(r.prev, interval)
		}
	}
}

func (r *ring) sendHeartbeats() {
	g := r.g
	// A member that waits for another member is alive, so its counter advances. If the other member
	// is dead, this member ends within the deadline and reports it. All rings of a member share the
	// counter.
	if r.next.isAwaited() || r.prev.isAwaited() {
		g.cfg.Heartbeat.Add(1)
	}
	heartbeat := g.cfg.Heartbeat.Load()
	r.next.link.SendHeartbeat(heartbeat)
	r.prev.link.SendHeartbeat(heartbeat)
}

func (g *Group) endIfHung(n *neighbour, interval time.Duration) {
	still := n.countIdleTicks()
	if n.frames.Load() != 0 || n.link.Heartbeat() != 0 {
		if still >= ticksPerHang {
			g.endGroup(newHangFault(n, fmt.Sprintf("heartbeat stopped for %s", g.cfg.Hang)))
		}
		return
	}
	if time.Duration(still)*interval >= g.cfg.Assemble {
		g.endGroup(newHangFault(n, fmt.Sprintf("no frame or heartbeat within %s", g.cfg.Assemble)))
	}
}

// handleLinkEnd ends the group when a link ends because of a fault, even if no operation is
// running, so that members learn of a fault while they compute. After a planned end there may be
// frames left to receive, so the next operation decides.
func (g *Group) handleLinkEnd(n *neighbour) {
	if err := n.link.Err(); !errors.Is(err, ErrPlanned) {
		g.endGroup(g.linkFault(n, err))
	}
}

// linkFault converts the error of the link to n into a fault.
func (g *Group) linkFault(n *neighbour, err error) *Fault {
	var f *Fault
	switch {
	case errors.Is(err, ErrPlanned):
		return &Fault{How: fmt.Sprintf("rank %d has left", n.rank), Err: err}
	case errors.As(err, &f):
		// The neighbour reported this fault. A culprit must be a member of the gang.
		if f.HasCulprit && (f.Culprit < 0 || int(f.Culprit) >= g.cfg.Size) {
			f = &Fault{How: f.How, Err: f.Err, Relayed: f.Relayed}
		}
		return f
	}
	return newLinkFault(n, err)
}

func newHangFault(n *neighbour, how string) *Fault {
	return &Fault{Culprit: n.rank, HasCulprit: true, Hung: true, How: how}
}

func newCulpritFault(n *neighbour, how string, err error) *Fault {
	return &Fault{Culprit: n.rank, HasCulprit: true, How: how, Err: err}
}
