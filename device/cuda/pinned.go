//go:build cuda

package cuda

// #cgo LDFLAGS: -lcuda
// #include <cuda.h>
import "C"

import (
	"fmt"
	"unsafe"

	"gorgonia.org/cu"

	"github.com/ringleader-dev/ringleader/device"
)

// allocatePinned allocates page-locked host memory, for which gorgonia.org/cu has no function. The
// context must be current.
func allocatePinned(bytes int) ([]byte, error) {
	var p unsafe.Pointer
	if code := C.cuMemHostAlloc(&p, C.size_t(bytes), 0); code != C.CUDA_SUCCESS {
		return nil, fmt.Errorf("allocate %d bytes of pinned memory: error %d of the driver", bytes, int(code))
	}
	return unsafe.Slice((*byte)(p), bytes), nil
}

var _ device.HostAllocator = (*gpu)(nil)

// MallocHost returns pinned host memory. The GPU copies it several times as fast as other memory.
func (d *gpu) MallocHost(bytes int) (memory []byte, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.withContext(func() error { memory, err = allocatePinned(bytes); return err }); err != nil {
		return nil, fmt.Errorf("%s: %w", d.name, err)
	}
	clear(memory)
	d.pinned[unsafe.Pointer(&memory[0])] = bytes
	return memory, nil
}

// FreeHost releases memory that MallocHost returned.
func (d *gpu) FreeHost(memory []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	start := unsafe.Pointer(&memory[0])
	delete(d.pinned, start)
	// Sync reports a lost device.
	_ = d.withContext(func() error { return cu.MemFreeHost(start) })
}

var _ device.HostPinner = (*gpu)(nil)

// PinHost implements device.HostPinner.
func (d *gpu) PinHost(memory []byte) (unpin func(), err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	start := unsafe.Pointer(&memory[0])
	err = d.withContext(func() error {
		if code := C.cuMemHostRegister(start, C.size_t(len(memory)), 0); code != C.CUDA_SUCCESS {
			return fmt.Errorf("error %d of the driver", int(code))
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("%s: pin %d bytes of host memory: %w", d.name, len(memory), err)
	}
	d.pinned[start] = len(memory)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.pinned, start)
		// Sync reports a lost device.
		_ = d.withContext(func() error { C.cuMemHostUnregister(start); return nil })
	}, nil
}

// isPinned reports whether the memory lies within memory of MallocHost or PinHost.
func (d *gpu) isPinned(memory unsafe.Pointer, bytes int) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	at := uintptr(memory)
	for start, size := range d.pinned {
		if first := uintptr(start); at >= first && at+uintptr(bytes) <= first+uintptr(size) {
			return true
		}
	}
	return false
}
