package cpu

// #include "kernels.h"
import "C"

import (
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// lane implements device.Lane. Every operator validates its arguments before it accesses memory.
type lane struct {
	dev       *Device
	c         *C.cpu_lane // nil after Close
	heartbeat *atomic.Uint64
	err       error // the first error
}

var _ device.Lane = (*lane)(nil)

// Sync returns the first error. There is nothing to wait for, because operators run synchronously.
func (l *lane) Sync() error { return l.err }

// SetPrecision uses the processor's bfloat16 instructions if it has any, and otherwise rounds
// floats.
func (l *lane) SetPrecision(p device.Precision) {
	o := l.beginOp("SetPrecision")
	o.Want(p == device.Float32 || p == device.BFloat16, "precision %d: want Float32 or BFloat16", p)
	if !o.OK() {
		return
	}
	l.c.products = C.CPU_FLOAT32
	if p == device.BFloat16 {
		l.c.products = chooseBFloat16Products()
	}
}

// chooseBFloat16Products follows the instruction set that the numerics class names. AMX is left to
// oneDNN, because its tiles do several times the work of AVX-512.
func chooseBFloat16Products() C.int {
	switch {
	case runtime.GOARCH != "amd64" || C.cpu_has_bfloat16() == 0:
		return C.CPU_BFLOAT16
	case C.cpu_has_amx() != 0:
		return C.CPU_BFLOAT16_NATIVE
	}
	return C.CPU_BFLOAT16_PACKED
}

// forceRounding makes bfloat16 products round copies of their operands, as processors without
// bfloat16 instructions do. Tests compare the other ways with this one.
func (l *lane) forceRounding() { l.c.products = C.CPU_BFLOAT16 }

// forcePrimitives makes float32 products use the code path of native bfloat16, so that tests can
// run it on any machine.
func (l *lane) forcePrimitives() { l.c.products = C.CPU_FLOAT32_PRIMITIVE }

// Close frees the scratch memory. It returns nil, because Sync reports the errors of operators.
func (l *lane) Close() error {
	if l.c == nil {
		return nil
	}
	C.cpu_close_lane(l.c)
	l.c = nil
	l.dev.mu.Lock()
	l.dev.open--
	l.dev.mu.Unlock()
	return nil
}

// op is one call of an operator. After an error, a lane computes nothing more.
type op struct {
	device.Check
	l *lane
}

func (l *lane) beginOp(name string) op {
	if l.heartbeat != nil {
		l.heartbeat.Add(1)
	}
	if l.c == nil && l.err == nil {
		l.err = errors.New("the lane is closed")
	}
	return op{device.Check{Operator: name, Device: "cpu", First: &l.err}, l}
}

// checkStatus records the error of a kernel.
func (o op) checkStatus(status C.int) {
	switch status {
	case C.CPU_OK:
	case C.CPU_NO_MEMORY:
		o.Fail("no memory for scratch")
	case C.CPU_BAD_INDEX:
		o.Fail("an index is out of range")
	case C.CPU_GEMM_FAILED:
		o.Fail("a matrix product was refused")
	default:
		o.Fail("unknown status %d", int(status))
	}
}

func addrOf[T device.Number](b device.Buf[T]) C.uintptr_t { return C.uintptr_t(b.Addr) }

// optionalAddr returns 0 if b is empty.
func optionalAddr[T device.Number](b device.Buf[T]) C.uintptr_t {
	if b.N == 0 {
		return 0
	}
	return addrOf(b)
}

func matArg(m device.Mat) C.cpu_mat {
	return C.cpu_mat{addr: addrOf(m.Data), rows: C.int64_t(m.Rows), cols: C.int64_t(m.Cols), stride: C.int64_t(m.Stride)}
}

// hostPointer returns the address of host memory for the duration of a call.
func hostPointer(s []int32) *C.int32_t { return (*C.int32_t)(unsafe.Pointer(unsafe.SliceData(s))) }

// Upload copies memory from the host to the device.
func (l *lane) Upload(dst uintptr, src unsafe.Pointer, bytes int) {
	l.copyMemory("Upload", dst, uintptr(src), bytes)
	runtime.KeepAlive(src)
}

// Download copies memory from the device to the host.
func (l *lane) Download(dst unsafe.Pointer, src uintptr, bytes int) {
	if to := uintptr(dst); bytes >= largeCopy && to != 0 && src != 0 && to != src {
		l.downloadLarge(to, src, uintptr(bytes))
	} else {
		l.copyMemory("Download", to, src, bytes)
	}
	runtime.KeepAlive(dst)
}

// largeCopy is the size above which several threads copy, because one thread does not saturate the
// memory bus. Training waits while a whole state is copied.
const largeCopy = 4 << 20

func (l *lane) downloadLarge(dst, src, bytes uintptr) {
	if o := l.beginOp("Download"); !o.OK() {
		return
	}
	var all sync.WaitGroup
	chunk := bytes/uintptr(min(4, runtime.GOMAXPROCS(0)))/64*64 + 64
	for at := uintptr(0); at < bytes; at += chunk {
		all.Go(func() { C.cpu_copy_streaming(C.uintptr_t(dst+at), C.uintptr_t(src+at), C.size_t(min(chunk, bytes-at))) })
	}
	all.Wait()
}

func (l *lane) copyMemory(name string, dst, src uintptr, bytes int) {
	o := l.beginOp(name)
	o.Want(bytes >= 0, "%d bytes: want 0 or more", bytes)
	o.Want(bytes == 0 || dst != 0 && src != 0, "an address is 0: want memory of %d bytes", bytes)
	if o.OK() && bytes > 0 && dst != src {
		C.cpu_copy(C.uintptr_t(dst), C.uintptr_t(src), C.size_t(bytes))
	}
}

// Zero clears memory.
func (l *lane) Zero(dst uintptr, bytes int) {
	o := l.beginOp("Zero")
	o.Want(bytes >= 0, "%d bytes: want 0 or more", bytes)
	o.Want(bytes == 0 || dst != 0, "the address is 0: want memory of %d bytes", bytes)
	if o.OK() && bytes > 0 {
		C.cpu_zero(C.uintptr_t(dst), C.size_t(bytes))
	}
}
