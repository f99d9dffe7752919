package identity

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// ownerOf returns the user id of a file's owner.
func ownerOf(info os.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Uid) }

// CheckUser refuses a unix socket whose other end belongs to another user. Anybody can take the
// name of an abstract socket.
func CheckUser(c *net.UnixConn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var peer *unix.Ucred
	var credErr error
	if err := raw.Control(func(fd uintptr) { peer, credErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) }); err != nil {
		return err
	}
	if credErr != nil {
		return credErr
	}
	if int(peer.Uid) != os.Geteuid() {
		return fmt.Errorf("%w: the unix socket is of user %d, this process of %d", errStranger, peer.Uid, os.Geteuid())
	}
	return nil
}

// localConn is a unix socket. TLS proves who is at its other end; afterwards the bytes are not
// encrypted, since they stay in the kernel. localConn hands TLS one record at a time, so that TLS
// reads nothing beyond the handshake.
type localConn struct {
	net.Conn
	in      *bufio.Reader
	left    int // bytes of the record that TLS reads
	trusted bool
}

const recordHeader = 5 // type, version, length

func newLocalConn(c net.Conn) *localConn {
	return &localConn{Conn: c, in: bufio.NewReaderSize(c, bulkBytes)}
}

// Read implements net.Conn.
func (c *localConn) Read(p []byte) (int, error) {
	if c.trusted {
		return c.in.Read(p)
	}
	if c.left == 0 {
		header, err := c.in.Peek(recordHeader)
		if err != nil {
			return 0, err
		}
		c.left = recordHeader + int(binary.BigEndian.Uint16(header[3:]))
	}
	n, err := c.in.Read(p[:min(len(p), c.left)])
	c.left -= n
	return n, err
}
