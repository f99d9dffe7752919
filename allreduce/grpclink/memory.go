package grpclink

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/internal/hostmemory"
)

// sharedMemory is memory that both ends of a link map if they run on the same machine. It has a
// payload slot for each frame of the window, which one end writes and the other end reads, and a
// control block with the counters of both ends (queue.go). In a ring the dialling end writes
// payloads, and in a transfer the accepting end does.
//
// The garbage collector unmaps the memory when it is no longer referenced. The end of the link is
// too early, because a caller may still be reading a payload.
type sharedMemory struct {
	*controlBlock
	payloads []byte
	creator  int // the process that created the memory, if it is another one
}

// controlBlock is the beginning of the shared memory. Each end writes only its own counter.
type controlBlock struct {
	sent    counter // number of frames written, set by the writing end
	taken   counter // number of frames whose slot is free again, set by the reading end
	headers [window][64]byte
	nonce   [nonceBytes]byte

	// For the following fields, see region.go.
	mapped atomic.Uint64 // number of the region that the reading end has mapped last
	places [window]place // set by the writing end
}

const (
	nonceBytes   = 16
	controlBytes = 64 << 10 // a multiple of every common page size
	memoryBytes  = controlBytes + window*allreduce.MaxPayload
)

func (m *sharedMemory) payloadSlot(i int) []byte {
	return m.payloads[i*allreduce.MaxPayload : (i+1)*allreduce.MaxPayload : (i+1)*allreduce.MaxPayload]
}

// mapMemory maps the control block for reading and writing, and the payloads with the given
// protection.
func mapMemory(fd, protection int) (*sharedMemory, error) {
	m := new(sharedMemory)
	pages, err := unix.Mmap(fd, 0, controlBytes, readWrite, unix.MAP_SHARED)
	if err != nil {
		return nil, err
	}
	runtime.AddCleanup(m, unmapPages, pages)
	m.controlBlock = (*controlBlock)(unsafe.Pointer(unsafe.SliceData(pages)))
	if m.payloads, err = unix.Mmap(fd, controlBytes, memoryBytes-controlBytes, protection, unix.MAP_SHARED); err != nil {
		return nil, err
	}
	runtime.AddCleanup(m, unmapPages, m.payloads)
	return m, nil
}

func unmapPages(pages []byte) { _ = unix.Munmap(pages) } // cannot fail for pages that were mapped

// memoryName identifies shared memory to another process on the same machine: the process that
// created the memory, its file descriptor there, and a random number that the memory contains, as
// protection against confusion with another file.
type memoryName struct {
	pid, fd int
	nonce   []byte
}

func (n memoryName) String() string { return fmt.Sprintf("%d/%d/%x", n.pid, n.fd, n.nonce) }

func parseMemoryName(s string) (n memoryName, err error) {
	var nonce string
	if _, err := fmt.Sscanf(s, "%d/%d/%s", &n.pid, &n.fd, &nonce); err != nil {
		return n, fmt.Errorf("name of shared memory %q: %w", s, err)
	}
	n.nonce, err = hex.DecodeString(nonce)
	if err == nil && len(n.nonce) != nonceBytes {
		err = fmt.Errorf("name of shared memory %q: random number of %d bytes, want %d", s, len(n.nonce), nonceBytes)
	}
	return n, err
}

// newMemory creates shared memory. Other processes can open it until the returned file is closed.
// The system allocates pages when they are first used.
func newMemory() (*sharedMemory, *os.File, memoryName, error) {
	name := memoryName{pid: os.Getpid(), nonce: make([]byte, nonceBytes)}
	_, _ = rand.Read(name.nonce) // crypto/rand never returns an error
	fd, err := unix.MemfdCreate("ringleader", unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err != nil {
		return nil, nil, name, fmt.Errorf("make shared memory: %w", err)
	}
	name.fd = fd
	file := os.NewFile(uintptr(fd), "shared memory of a link")
	m, err := fillMemory(fd, name.nonce)
	if err != nil {
		return nil, nil, name, errors.Join(fmt.Errorf("make shared memory: %w", err), file.Close())
	}
	return m, file, name, nil
}

func fillMemory(fd int, nonce []byte) (*sharedMemory, error) {
	if err := unix.Ftruncate(fd, memoryBytes); err != nil {
		return nil, err
	}
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, hostmemory.Seals); err != nil {
		return nil, err
	}
	m, err := mapMemory(fd, readWrite)
	if err == nil {
		copy(m.nonce[:], nonce)
	}
	return m, err
}

// Protections of the payload pages.
const (
	readOnly  = unix.PROT_READ
	readWrite = unix.PROT_READ | unix.PROT_WRITE
)

// openMemory maps the shared memory of another process. It fails if that process belongs to another
// user or another PID namespace.
func openMemory(name memoryName, protection int) (*sharedMemory, error) {
	file, stat, err := hostmemory.OpenSealed(name.pid, name.fd, os.O_RDWR)
	if err != nil {
		return nil, fmt.Errorf("open shared memory: %w", err)
	}
	defer file.Close() // the mapping remains valid
	if stat.Size != memoryBytes {
		return nil, fmt.Errorf("open shared memory: size is %d, want %d", stat.Size, memoryBytes)
	}
	m, err := mapMemory(int(file.Fd()), protection)
	if err != nil {
		return nil, fmt.Errorf("open shared memory: %w", err)
	}
	if !bytes.Equal(m.nonce[:], name.nonce) {
		return nil, errors.New("open shared memory: the random number differs: this is other memory")
	}
	m.creator = name.pid
	return m, nil
}
