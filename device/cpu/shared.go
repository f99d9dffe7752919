package cpu

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/device"
)

// sharedMemory is a file in memory that this process has mapped.
type sharedMemory struct {
	file   *os.File
	mapped []byte
}

var _ device.Sharer = (*Device)(nil)

// MallocShared returns zeroed memory that other processes can map.
func (d *Device) MallocShared(bytes int) (uintptr, error) {
	if bytes < 1 {
		return 0, fmt.Errorf("allocate shared memory on cpu: %d bytes: want 1 or more", bytes)
	}
	if free, ok := availableMemory(); ok && bytes > free {
		return 0, outOfMemory(bytes, free)
	}
	m, err := mapNewFile(bytes)
	if err != nil {
		return 0, fmt.Errorf("allocate shared memory on cpu: %w", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return 0, errors.Join(errors.New("allocate shared memory on cpu: the device is closed"), m.release())
	}
	addr := uintptr(unsafe.Pointer(unsafe.SliceData(m.mapped)))
	d.shared[addr], d.sizes[addr] = m, bytes
	d.used += bytes
	return addr, nil
}

// mapNewFile maps a file that has no name. Its pages exist at once, so that no step waits for them.
func mapNewFile(bytes int) (m sharedMemory, err error) {
	fd, err := unix.MemfdCreate("ringleader", unix.MFD_CLOEXEC)
	if err != nil {
		return m, fmt.Errorf("create file in memory: %w", err)
	}
	m.file = os.NewFile(uintptr(fd), "ringleader")
	if err = unix.Ftruncate(fd, int64(bytes)); err == nil {
		m.mapped, err = unix.Mmap(fd, 0, bytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	}
	if err != nil {
		return m, errors.Join(fmt.Errorf("map %d bytes: %w", bytes, err), m.file.Close())
	}
	// MAP_POPULATE would lock the address space for seconds, and stop all threads that allocate.
	for part := range slices.Chunk(m.mapped, 8<<20) {
		_ = unix.Madvise(part, unix.MADV_POPULATE_WRITE) // before Linux 5.14, the first step waits
	}
	return m, nil
}

func (m sharedMemory) release() error { return errors.Join(unix.Munmap(m.mapped), m.file.Close()) }

// SharedFile returns the file of memory that MallocShared returned, or nil.
func (d *Device) SharedFile(addr uintptr) *os.File {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.shared[addr].file
}
