package grpclink

import (
	"math/bits"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// fewestBacklogs is how many of the last 16 large frames must have found a backlog before the
	// network counts as slow. TCP's slow start causes a few on a fast network too.
	fewestBacklogs = 6
	// largestSegment is the most room in the peer's window that TCP waits for before it sends.
	largestSegment = 64 << 10
	// farPeer is the round-trip time above which a full window may be due to the distance, and not
	// to a busy peer. More flows then help, because each has its own window.
	farPeer = time.Millisecond
)

// backlogs decides whether the network is slower than a sender. A backlog is bytes that wait in a
// socket for the network. Bytes that wait for a busy peer do not count, because smaller pieces
// would only cost that peer more CPU time.
type backlogs struct {
	// unhindered has one bit for each of the last large frames, set if it found no backlog. A new
	// link has none set, so it reacts to its first backlog: whole frames take long on a slow flow.
	unhindered  uint16
	knowsWindow bool // the kernel reports the peer's window, as Linux does since 5.4
}

// sendQueue is the state of a socket's outgoing bytes.
type sendQueue struct {
	unsent    int
	inFlight  int           // sent, but not acknowledged
	window    int           // how many bytes the peer allows in flight
	roundTrip time.Duration // the shortest so far
}

// probeSocket is called before each large frame, and reports whether the network is slow. It
// assumes so for a connection that is not a TCP socket.
func (b *backlogs) probeSocket(c net.Conn) bool {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return true
	}
	return b.recordQueue(readSendQueue(tcp))
}

// recordQueue reports whether q has a backlog, and enough recent frames have found one too.
func (b *backlogs) recordQueue(q sendQueue) bool {
	b.unhindered <<= 1
	if q.window > 0 {
		b.knowsWindow = true
	}
	windowIsFull := b.knowsWindow && q.window < q.inFlight+min(q.unsent, largestSegment)
	peerIsBusy := windowIsFull && q.roundTrip < farPeer
	if q.unsent == 0 || peerIsBusy {
		b.unhindered |= 1
		return false
	}
	return bits.OnesCount16(^b.unhindered) >= fewestBacklogs
}

// readSendQueue returns the zero value for a closed socket, which the next write reports.
func readSendQueue(c *net.TCPConn) (q sendQueue) {
	socket, err := c.SyscallConn()
	if err != nil {
		return q
	}
	_ = socket.Control(func(fd uintptr) {
		q.unsent, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQNSD)
		queued, _ := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		q.inFlight = queued - q.unsent
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil {
			q.window = int(info.Snd_wnd)
			q.roundTrip = time.Duration(info.Min_rtt) * time.Microsecond
		}
	})
	return q
}
