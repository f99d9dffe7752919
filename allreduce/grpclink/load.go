package grpclink

import (
	"net"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/allreduce"
)

// Load is what the network has carried for a link since it was opened, as the kernel counts it.
type Load struct {
	Bytes uint64 // that the peer's machine has acknowledged
	// Busy is how long some bytes were unacknowledged although the peer had room for them.
	Busy time.Duration
}

// MeasureLoad returns the bytes of all flows of a link's sending end, and the time of the first
// flow, which has a part in every frame. It is zero unless the link has bulk connections.
func MeasureLoad(l allreduce.Link) (load Load) {
	own, ok := l.(*link)
	if !ok || own.bulkOut == nil {
		return load
	}
	for number, flow := range own.bulkOut.openFlows() {
		own := MeasureConn(flow.raw)
		if load.Bytes += own.Bytes; number == 0 {
			load.Busy = own.Busy
		}
	}
	return load
}

// MeasureConn returns the load of one connection, such as the one below a link's stream. It is zero
// if the connection is closed, or no TCP socket.
func MeasureConn(c net.Conn) (load Load) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return load
	}
	if socket, err := tcp.SyscallConn(); err == nil {
		_ = socket.Control(func(fd uintptr) { // the next write reports a closed socket
			if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
				load = Load{info.Bytes_acked, time.Duration(info.Busy_time-info.Rwnd_limited) * time.Microsecond}
			}
		})
	}
	return load
}
