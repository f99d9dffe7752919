package grpclink

import (
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// The kernel hands a flow's bytes to the card in bursts of up to 64 KiB, and flows take turns. A
// piece of a whole frame is a little longer than that, so its last bytes would travel with the next
// frame's piece, and both frames would arrive together. On a slow link the ring then runs empty.
const (
	burstBytes = 60 << 10
	slowLink   = 125e6 // bytes a second below which that costs more than further system calls
)

// burstWriter writes each buffer in equal bursts, to which the kernel appends nothing.
type burstWriter struct{ conn *net.TCPConn }

// Write implements io.Writer.
func (w burstWriter) Write(p []byte) (written int, err error) {
	socket, err := w.conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	ended := socket.Write(func(fd uintptr) (done bool) {
		for written < len(p) {
			rest := p[written:]
			bursts := (len(rest) + burstBytes - 1) / burstBytes
			switch n, failed := unix.SendmsgN(int(fd), rest[:len(rest)/bursts], nil, nil, unix.MSG_EOR|unix.MSG_NOSIGNAL); failed {
			case nil:
				written += n
			case unix.EINTR:
			case unix.EAGAIN:
				return false
			default:
				err = os.NewSyscallError("sendmsg", failed)
				return true
			}
		}
		return true
	})
	if ended != nil {
		return written, ended
	}
	return written, err
}
