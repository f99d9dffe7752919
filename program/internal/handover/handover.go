// Package handover passes values and open files between the command of a local run and its workers.
// The sockets have no names, so only a process that inherits or receives one can use it.
package handover

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// maxFiles is how many files may come with one value.
const maxFiles = 8

// Conn is one end of a pair of sockets. A message is 4 bytes with a length, and JSON.
type Conn struct{ *net.UnixConn }

// NewPair returns the two ends of a new connection. The file is for the other process.
func NewPair() (Conn, *os.File, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return Conn{}, nil, fmt.Errorf("open a pair of sockets: %w", err)
	}
	here := os.NewFile(uintptr(fds[0]), "socket")
	defer here.Close()
	there := os.NewFile(uintptr(fds[1]), "socket")
	conn, err := Open(here)
	if err != nil {
		there.Close()
		return Conn{}, nil, err
	}
	return conn, there, nil
}

// Open returns a connection over a copy of a socket.
func Open(socket *os.File) (Conn, error) {
	conn, err := net.FileConn(socket)
	if err != nil {
		return Conn{}, err
	}
	local, ok := conn.(*net.UnixConn)
	if !ok {
		conn.Close()
		return Conn{}, fmt.Errorf("open %s: it is not a Unix socket", socket.Name())
	}
	return Conn{local}, nil
}

// Send sends a value, and copies of some files.
func (c Conn) Send(value any, files ...*os.File) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	var rights []byte
	if len(files) > 0 {
		var fds []int
		for _, f := range files {
			fds = append(fds, int(f.Fd()))
		}
		rights = unix.UnixRights(fds...)
	}
	message := binary.LittleEndian.AppendUint32(nil, uint32(len(text)))
	message = append(message, text...)
	n, _, err := c.WriteMsgUnix(message, rights, nil)
	if err == nil && n < len(message) {
		_, err = c.Write(message[n:])
	}
	return err
}

// Receive decodes the next value, and returns its files. The caller closes them.
func (c Conn) Receive(value any) (files []*os.File, err error) {
	var length [4]byte
	control := make([]byte, unix.CmsgSpace(4*maxFiles))
	n, controlBytes, _, _, err := c.ReadMsgUnix(length[:], control)
	if err != nil {
		return nil, err
	}
	files = parseFiles(control[:controlBytes])
	if _, err = io.ReadFull(c, length[n:]); err == nil {
		text := make([]byte, binary.LittleEndian.Uint32(length[:]))
		if _, err = io.ReadFull(c, text); err == nil {
			err = json.Unmarshal(text, value)
		}
	}
	if err != nil {
		CloseFiles(files)
		return nil, err
	}
	return files, nil
}

func parseFiles(control []byte) (files []*os.File) {
	messages, _ := unix.ParseSocketControlMessage(control) // the kernel has written them
	for _, message := range messages {
		fds, _ := unix.ParseUnixRights(&message)
		for _, fd := range fds {
			files = append(files, os.NewFile(uintptr(fd), "received file"))
		}
	}
	return files
}

// CloseFiles closes each file.
func CloseFiles(files []*os.File) {
	for _, f := range files {
		f.Close()
	}
}
