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
// flow, which has a part in every frame. It is zero unless the link sends through TCP.
func MeasureLoad(l allreduce.Link) (load Load) {
	own, ok := l.(*link)
	if !ok || own.bulkOut == nil {
		return load
	}
	for number, flow := range own.bulkOut.openFlows() {
		info := readTCPInfo(flow.raw)
		if info == nil {
			return Load{}
		}
		if load.Bytes += info.Bytes_acked; number == 0 {
			load.Busy = time.Duration(info.Busy_time-info.Rwnd_limited) * time.Microsecond
		}
	}
	return load
}

// readTCPInfo returns nil for a connection that is closed, or no TCP socket.
func readTCPInfo(c net.Conn) (info *unix.TCPInfo) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return nil
	}
	socket, err := tcp.SyscallConn()
	if err != nil {
		return nil
	}
	closed := socket.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	if closed != nil || err != nil {
		return nil
	}
	return info
}
