package grpclink

import (
	"errors"
	"net"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/internal/rawcall"
)

const (
	// minSplice is the smallest payload that is spliced. A copy of a smaller one costs less than
	// two more system calls.
	minSplice = 64 << 10
	// pipeBytes is the largest pipe that Linux gives to all users by default: see pipe(7).
	pipeBytes = 1 << 20
)

// splicer sends payloads without a copy. vmsplice(2) puts references to their pages into a pipe,
// and splice(2) moves these to the socket. The system reads the pages at any time until the peer
// has received the payload.
type splicer struct {
	pipe            [2]*os.File     // its ends; the pipe is empty between frames
	out, in, socket syscall.RawConn // of the pipe's ends, and of conn
	conn            *net.TCPConn
	failed          bool // the pipe may have the rest of a frame
}

// newSplicer returns nil if the system has no pipe for it, or if c is no TCP socket.
func newSplicer(c net.Conn) *splicer {
	conn, ok := c.(*net.TCPConn)
	var ends [2]int
	if !ok || unix.Pipe2(ends[:], unix.O_CLOEXEC) != nil {
		return nil
	}
	// The pipe is a blocking one, so that Go's poller is not woken for it. No call finds it full.
	out, in := os.NewFile(uintptr(ends[0]), "pipe"), os.NewFile(uintptr(ends[1]), "pipe")
	s := &splicer{pipe: [2]*os.File{out, in}, conn: conn}
	var errs [4]error
	_, errs[0] = unix.FcntlInt(uintptr(ends[0]), unix.F_SETPIPE_SZ, pipeBytes)
	s.out, errs[1] = out.SyscallConn()
	s.in, errs[2] = in.SyscallConn()
	s.socket, errs[3] = conn.SyscallConn()
	if errors.Join(errs[:]...) != nil {
		s.close()
		return nil
	}
	return s
}

// sendFrame sends a copy of header, and the pages of payload. It returns what it has not sent. The
// caller writes that to the socket, which repeats an error of the connection. After any error the
// splicer sends nothing more: seccomp profiles may forbid vmsplice, and some memory has no pages.
func (s *splicer) sendFrame(header, payload []byte) (restOfHeader, restOfPayload []byte) {
	if s.failed || len(payload) < minSplice {
		return header, payload
	}
	sent := 0
	queued, err := rawcall.WhenReady(s.in.Write, func(pipe uintptr) (uintptr, uintptr, unix.Errno) {
		return unix.RawSyscall(unix.SYS_WRITE, pipe, uintptr(unsafe.Pointer(&header[0])), uintptr(len(header)))
	})
	for err == nil && sent < len(header)+len(payload) {
		var n int
		if sent == 0 || sent == queued {
			if n, err = s.fillPipe(payload[queued-len(header):]); err != nil {
				break
			}
			queued += n
		}
		n, err = s.drainPipe(queued - sent)
		sent += n
	}
	s.failed = err != nil
	return header[min(sent, len(header)):], payload[max(sent-len(header), 0):]
}

// fillPipe puts as much of payload into the pipe as fits, and returns the number of bytes.
func (s *splicer) fillPipe(payload []byte) (int, error) {
	pages := unix.Iovec{Base: &payload[0]}
	pages.SetLen(len(payload))
	return rawcall.WhenReady(s.in.Write, func(pipe uintptr) (uintptr, uintptr, unix.Errno) {
		return unix.RawSyscall6(unix.SYS_VMSPLICE, pipe, uintptr(unsafe.Pointer(&pages)), 1, unix.SPLICE_F_NONBLOCK, 0, 0)
	})
}

// drainPipe waits until the socket takes some of the pipe's queued bytes, and returns their number.
func (s *splicer) drainPipe(queued int) (n int, err error) {
	closed := s.out.Control(func(pipe uintptr) {
		n, err = rawcall.WhenReady(s.socket.Write, func(socket uintptr) (uintptr, uintptr, unix.Errno) {
			return unix.RawSyscall6(unix.SYS_SPLICE, pipe, 0, socket, 0, uintptr(queued), unix.SPLICE_F_NONBLOCK)
		})
	})
	return n, errors.Join(closed, err)
}

// close closes the pipe. Any goroutine may call it.
func (s *splicer) close() {
	_, _ = s.pipe[1].Close(), s.pipe[0].Close() // fails only the second time
}
