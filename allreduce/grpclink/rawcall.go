package grpclink

import (
	"io"
	"net"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A call that moves a frame never blocks, but it computes for about 100 microseconds. Go's runtime
// takes a call of that length for a blocked one, and wakes another thread for the processor. Raw
// calls, of which the runtime knows nothing, save these wake-ups.

// rawCall is a system call that returns a number of bytes, made with unix.RawSyscall.
type rawCall func(fd uintptr) (n, _ uintptr, errno unix.Errno)

// callWhenReady makes a call with a descriptor that stays open meanwhile. await is Read or Write of
// a syscall.RawConn. After EAGAIN it waits for the descriptor until its deadline, and calls again.
// A call that moves no byte returns io.EOF.
func callWhenReady(await func(func(fd uintptr) bool) error, call rawCall) (int, error) {
	var n uintptr
	var errno unix.Errno
	err := await(func(fd uintptr) bool {
		for errno = unix.EINTR; errno == unix.EINTR; {
			n, _, errno = call(fd)
		}
		return errno != unix.EAGAIN
	})
	switch {
	case err != nil:
		return 0, err
	case errno != 0:
		return 0, errno
	case n == 0:
		return 0, io.EOF
	}
	return int(n), nil
}

// rawReader reads from a socket with raw calls.
type rawReader struct{ socket syscall.RawConn }

// newRawReader returns c itself if it is no TCP socket.
func newRawReader(c net.Conn) io.Reader {
	if tcp, ok := c.(*net.TCPConn); ok {
		if socket, err := tcp.SyscallConn(); err == nil {
			return rawReader{socket}
		}
	}
	return c
}

// Read implements io.Reader for a p that is not empty.
func (r rawReader) Read(p []byte) (int, error) {
	return callWhenReady(r.socket.Read, func(socket uintptr) (uintptr, uintptr, unix.Errno) {
		return unix.RawSyscall(unix.SYS_READ, socket, uintptr(unsafe.Pointer(&p[0])), uintptr(len(p)))
	})
}
