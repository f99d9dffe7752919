// Package hostmemory tells how much memory the machine has left, and allocates memory that other
// processes can map.
package hostmemory

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Seals forbid changes of a file's size: reading beyond the end of a file that has shrunk would
// kill the process.
const Seals = unix.F_SEAL_SHRINK | unix.F_SEAL_GROW

// hugePage is the size of large pages on most systems.
const hugePage = 2 << 20

// Mapping is a file that this process has mapped.
type Mapping struct {
	Bytes    []byte
	reserved []byte // the addresses around Bytes, which begins with a large page
}

// Map maps the first bytes of a file with a protection such as unix.PROT_READ. The mapping stays
// valid when the file is closed.
func Map(file *os.File, bytes, protection int) (Mapping, error) {
	reserved, err := unix.Mmap(-1, 0, bytes+hugePage, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return Mapping{}, fmt.Errorf("map %d bytes: %w", bytes, err)
	}
	skip := int(-uintptr(unsafe.Pointer(&reserved[0])) % hugePage)
	m := Mapping{reserved[skip : skip+bytes : skip+bytes], reserved}
	if err := m.replacePages(int(file.Fd()), protection, unix.MAP_SHARED); err != nil {
		return Mapping{}, errors.Join(fmt.Errorf("map %d bytes: %w", bytes, err), m.Unmap())
	}
	return m, nil
}

func (m Mapping) replacePages(fd, protection, flags int) error {
	_, err := unix.MmapPtr(fd, 0, unsafe.Pointer(&m.Bytes[0]), uintptr(len(m.Bytes)), protection, flags|unix.MAP_FIXED)
	return err
}

// Detach gives up the file, and keeps the addresses: Bytes reads as zeros until Unmap. So another
// goroutine may still be reading.
func (m Mapping) Detach() error {
	return m.replacePages(-1, unix.PROT_READ, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
}

// Unmap ends the mapping. Bytes must not be used any more.
func (m Mapping) Unmap() error { return unix.Munmap(m.reserved) }

// Shared is a file in memory that has no name and a fixed size, mapped for reading and writing.
type Shared struct {
	File *os.File
	Mapping
}

// NewShared returns at least one byte of zeroed memory. Its pages exist at once, so that no step
// waits for them. The caller checks Available first.
func NewShared(bytes int) (Shared, error) {
	fd, err := unix.MemfdCreate("ringleader", unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err != nil {
		return Shared{}, fmt.Errorf("create file in memory: %w", err)
	}
	s := Shared{File: os.NewFile(uintptr(fd), "ringleader")}
	if err = s.File.Truncate(int64(bytes)); err == nil {
		_, err = unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, Seals)
	}
	if err == nil {
		s.Mapping, err = Map(s.File, bytes, unix.PROT_READ|unix.PROT_WRITE)
	}
	if err != nil {
		return Shared{}, errors.Join(err, s.File.Close())
	}
	populatePages(s.Bytes)
	return s, nil
}

// populatePages allocates the pages of shared memory: large ones, as long as the system has them.
// Most systems give shared memory large pages only through MADV_COLLAPSE (Linux 6.1), which needs
// one small page to begin with. MAP_POPULATE would lock the address space for seconds, and stop all
// threads that allocate.
func populatePages(memory []byte) {
	large := true
	for part := range slices.Chunk(memory, hugePage) {
		part[0] = 0
		large = large && len(part) == hugePage && unix.Madvise(part, unix.MADV_COLLAPSE) == nil
		if !large {
			// Before Linux 5.14, the first step waits.
			_ = unix.Madvise(part, unix.MADV_POPULATE_WRITE)
		}
	}
}

// Close releases the memory. A process that has mapped the file keeps it.
func (s Shared) Close() error { return errors.Join(s.Unmap(), s.File.Close()) }
