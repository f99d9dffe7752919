package device

import (
	"fmt"
	"unsafe"
)

// Wrapper is a device that passes calls on to another device.
type Wrapper interface {
	// Unwrap returns the other device.
	Unwrap() Device
}

// As returns a device as a T, which is an interface that not all devices implement. For a Wrapper
// that is no T, As returns the device inside.
func As[T any](d Device) (t T, ok bool) {
	for {
		if t, ok = d.(T); ok {
			return t, true
		}
		w, wraps := d.(Wrapper)
		if !wraps {
			return t, false
		}
		d = w.Unwrap()
	}
}

// Hosted is a device whose memory the host can access directly, without a copy.
type Hosted interface {
	// Host returns device memory as a slice of host memory, which is valid until the memory is
	// freed, or nil if the host has no access. The results of operators are visible after Sync.
	// Upload and Download from memory onto itself have no effect.
	Host(addr uintptr, bytes int) []byte
}

// View returns the elements of b in host memory, or nil if the host has no access.
func View[T Number](d Device, b Buf[T]) []T {
	hosted, ok := As[Hosted](d)
	if !ok || b.N == 0 {
		return nil
	}
	bytes := hosted.Host(b.Addr, b.Bytes())
	if bytes == nil {
		return nil
	}
	return unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(bytes))), b.N)
}

// HostAllocator is a device that copies faster between its memory and host memory that it has
// allocated itself, such as page-locked memory.
type HostAllocator interface {
	// MallocHost returns zeroed host memory, or nil if other host memory is as good.
	MallocHost(bytes int) ([]byte, error)
	// FreeHost releases memory that MallocHost returned.
	FreeHost(memory []byte)
}

// AllocHost returns n zeroed elements of host memory for copies from and to a device. The caller
// calls free before it closes the device.
func AllocHost[T Number](d Device, n int) (memory []T, free func(), err error) {
	if a, ok := As[HostAllocator](d); ok && n > 0 {
		bytes, err := a.MallocHost(Buf[T]{N: n}.Bytes())
		if err != nil {
			return nil, nil, err
		}
		if bytes != nil {
			return unsafe.Slice((*T)(unsafe.Pointer(&bytes[0])), n), func() { a.FreeHost(bytes) }, nil
		}
	}
	return make([]T, n), func() {}, nil
}

// OutOfMemory is the error of a device with too little free memory for a request.
type OutOfMemory struct {
	Device             string // name of the device
	Asked, Free, Total int    // in bytes; Total is 0 if it is unknown
}

func (e *OutOfMemory) Error() string {
	const mib = 1 << 20
	text := fmt.Sprintf("allocate on %s: asked for %.1f MiB, free are %.1f", e.Device, float64(e.Asked)/mib, float64(e.Free)/mib)
	if e.Total > 0 {
		text += fmt.Sprintf(" of %.1f", float64(e.Total)/mib)
	}
	return text + " MiB"
}
