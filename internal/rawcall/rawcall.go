// Package rawcall moves gradients through sockets with system calls that Go's runtime does not see.
//
// Such a call never blocks, but it computes for about 100 microseconds. The runtime takes a call of
// that length for a blocked one, and wakes another thread for the processor. Raw calls save these
// wake-ups.
package rawcall

import (
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Call is a system call that returns a number of bytes, made with unix.RawSyscall.
type Call func(fd uintptr) (n, _ uintptr, errno unix.Errno)

// WhenReady makes a call with a descriptor that stays open meanwhile. await is Read or Write of a
// syscall.RawConn. After EAGAIN it waits for the descriptor until its deadline, and calls again.
// A call that moves no byte returns io.EOF.
func WhenReady(await func(func(fd uintptr) bool) error, call Call) (int, error) {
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

// order makes each write happen before each later read in Go's memory model. Package syscall tells
// the race detector the same about ordinary calls.
var order atomic.Uint32

// socket reads and writes with raw calls.
type socket struct{ conn syscall.RawConn }

// Wrap returns a reader and writer for a TCP connection, which obeys the connection's deadlines.
// It returns any other connection as it is.
func Wrap(c net.Conn) io.ReadWriter {
	if tcp, ok := c.(*net.TCPConn); ok {
		if conn, err := tcp.SyscallConn(); err == nil {
			return socket{conn}
		}
	}
	return c
}

// Read implements io.Reader.
func (s socket) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	defer order.Load()
	return WhenReady(s.conn.Read, func(fd uintptr) (uintptr, uintptr, unix.Errno) {
		return unix.RawSyscall(unix.SYS_READ, fd, uintptr(unsafe.Pointer(&p[0])), uintptr(len(p)))
	})
}

// Write implements io.Writer.
func (s socket) Write(p []byte) (written int, err error) {
	order.Add(1)
	for written < len(p) && err == nil {
		rest := p[written:]
		var n int
		n, err = WhenReady(s.conn.Write, func(fd uintptr) (uintptr, uintptr, unix.Errno) {
			return unix.RawSyscall6(unix.SYS_SENDTO, fd, uintptr(unsafe.Pointer(&rest[0])), uintptr(len(rest)), unix.MSG_NOSIGNAL, 0, 0)
		})
		written += n
	}
	return written, err
}
