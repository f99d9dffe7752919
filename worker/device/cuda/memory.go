//go:build cuda

package cuda

import (
	"errors"
	"fmt"

	"gorgonia.org/cu"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// Malloc returns zeroed memory of the GPU.
func (d *gpu) Malloc(bytes int) (addr uintptr, err error) {
	if bytes < 0 {
		return 0, fmt.Errorf("allocate on %s: %d bytes: want 0 or more", d.name, bytes)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return 0, fmt.Errorf("allocate on %s: the device is closed", d.name)
	}
	err = d.withContext(func() error { addr, err = d.allocateZeroed(bytes); return err })
	if err == nil {
		d.sizes[addr] = bytes
	}
	return addr, err
}

// allocateOnce allocates device memory and sets it to zero. The context must be current.
func (d *gpu) allocateOnce(bytes int) (uintptr, error) {
	p, err := cu.MemAlloc(int64(max(bytes, 1)))
	if errors.Is(err, cu.OutOfMemory) {
		return 0, d.explainFullMemory(bytes)
	}
	if err != nil {
		return 0, fmt.Errorf("allocate %d bytes on %s: %w", bytes, d.name, err)
	}
	// Lanes use non-blocking streams, which do not wait for the default stream, so the memory must
	// be zero before it is returned.
	if err := errors.Join(cu.MemsetD8(p, 0, int64(max(bytes, 1))), cu.Synchronize()); err != nil {
		return 0, errors.Join(fmt.Errorf("clear memory of %s: %w", d.name, err), cu.MemFree(p))
	}
	d.allocated.Store(uintptr(p), bytes)
	d.updatePeak()
	return uintptr(p), nil
}

// freeMemory undoes allocateOnce. The context must be current.
func (d *gpu) freeMemory(addr uintptr) error {
	d.allocated.Delete(addr)
	return cu.MemFree(cu.DevicePtr(addr))
}

// explainFullMemory returns a *device.OutOfMemory. It blames other processes if more memory is
// missing than a context takes. The context must be current.
func (d *gpu) explainFullMemory(asked int) error {
	free, total, _ := cu.MemInfo() // used only in the error text
	full := &device.OutOfMemory{Device: d.name, Asked: asked, Free: int(free), Total: int(total)}
	foreign := full.Total - full.Free
	for _, bytes := range d.allocated.Range {
		foreign -= bytes.(int)
	}
	if foreign <= full.Total/4 {
		return full
	}
	return fmt.Errorf("%w, and other processes and the driver hold %d MiB (%s)", full, foreign>>20, findOthers)
}

// bytesInUse returns the number of bytes of the GPU's memory that all processes use.
func (d *gpu) bytesInUse() (bytes int64, err error) {
	err = d.withContext(func() error {
		free, total, err := cu.MemInfo()
		bytes = total - free
		return err
	})
	return bytes, err
}

// updatePeak updates the maximum of bytes in use.
func (d *gpu) updatePeak() {
	used, err := d.bytesInUse()
	for peak := d.peak.Load(); err == nil && used > peak && !d.peak.CompareAndSwap(peak, used); peak = d.peak.Load() {
	}
}

// Peak returns the maximum number of bytes in use since the device was opened, minus the bytes that
// were in use before. It includes the memory of other processes that started later.
func (d *gpu) Peak() int { return int(max(d.peak.Load()-d.baseline, 0)) }

// Free releases memory that Malloc returned, after the GPU has finished using it. It ignores 0 and
// memory that has already been freed.
func (d *gpu) Free(addr uintptr) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, ok := d.sizes[addr]; !ok {
		return
	}
	delete(d.sizes, addr)
	// Sync reports a lost device.
	_ = d.withContext(func() error { return d.freeMemory(addr) })
}
