package model

import (
	"fmt"
	"unsafe"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// arena hands out device memory from one block, which it keeps from step to step. Its user has a
// function that takes all buffers of a pass; fitBuffers calls this function once to measure and, if
// the block is too small, again with a larger block. So a step allocates memory only if it is
// larger than all steps before.
type arena struct {
	dev  device.Device
	addr uintptr
	size int // bytes
	used int

	joined []byte // see uploadAll
}

// alignment is that of every buffer, in bytes: a cache line.
const alignment = 64

// fitBuffers calls reserve, which takes buffers, with enough memory. Buffers of an earlier call are
// lost; the lane must no longer use them.
func (a *arena) fitBuffers(reserve func()) error {
	a.used = 0
	reserve()
	if a.used <= a.size {
		return nil
	}
	need := a.used + a.used/4 // batches vary: grow seldom
	a.close()
	addr, err := a.dev.Malloc(need)
	if err != nil {
		return fmt.Errorf("reserve %d bytes for activations: %w", need, err)
	}
	a.addr, a.size, a.used = addr, need, 0
	reserve()
	return nil
}

func (a *arena) close() {
	if a.addr != 0 {
		a.dev.Free(a.addr)
	}
	a.addr, a.size = 0, 0
}

// takeBuffer returns a buffer of n elements. While fitBuffers measures, the buffer may lie outside
// of the block.
func takeBuffer[T device.Number](a *arena, n int) device.Buf[T] {
	var z T
	b := device.Buf[T]{Addr: a.addr + uintptr(a.used), N: n}
	a.used += (n*int(unsafe.Sizeof(z)) + alignment - 1) / alignment * alignment
	return b
}

// transfer copies numbers of the host to a buffer of the device. Inputs of a pass list their
// transfers, first to reserve the buffers, and then to fill them.
type transfer interface {
	reserve(a *arena)
	// inBytes returns the reserved buffer and its content.
	inBytes() (to uintptr, from []byte)
}

type transferOf[T device.Number] struct {
	to   *device.Buf[T]
	from []T
}

func copyTo[T device.Number](to *device.Buf[T], from []T) transfer { return transferOf[T]{to, from} }

func (t transferOf[T]) reserve(a *arena) { *t.to = takeBuffer[T](a, len(t.from)) }

func (t transferOf[T]) inBytes() (to uintptr, from []byte) {
	return t.to.Addr, unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(t.from))), t.to.Slice(0, len(t.from)).Bytes())
}

func reserveAll(a *arena, list []transfer) {
	for _, t := range list {
		t.reserve(a)
	}
}

// mostJoined is the size up to which neighbouring buffers go to a GPU in one copy. Each copy costs
// the host as much as moving that many bytes.
const mostJoined = 32 << 10

// uploadAll fills buffers that reserveAll has taken from this arena.
func (a *arena) uploadAll(lane device.Lane, list []transfer) {
	_, isHost := device.As[device.Hosted](a.dev)
	var first uintptr // of a.joined on the device
	upload := func(to uintptr, from []byte) {
		if len(from) > 0 {
			lane.Upload(to, unsafe.Pointer(&from[0]), len(from))
		}
	}
	for _, t := range list {
		to, from := t.inBytes()
		isSmall := !isHost && len(from) <= mostJoined
		if !isSmall || to != first+uintptr(len(a.joined)) {
			upload(first, a.joined)
			first, a.joined = to, a.joined[:0]
		}
		if isSmall {
			a.joined = append(append(a.joined, from...), make([]byte, -len(from)&(alignment-1))...)
		} else {
			upload(to, from)
		}
	}
	upload(first, a.joined)
	a.joined = a.joined[:0]
}

// takeMatrix returns a matrix with padded rows, see rowStride.
func (a *arena) takeMatrix(rows, cols int) device.Mat {
	return matrixWithin(takeBuffer[float32](a, rows*rowStride(cols)), rows, cols)
}

// takeDense returns a matrix without padding.
func (a *arena) takeDense(rows, cols int) device.Mat {
	return device.Matrix(takeBuffer[float32](a, rows*cols), rows, cols)
}

func (a *arena) takeMatrix16(rows, cols int) device.Mat16 {
	return device.Matrix16(takeBuffer[int16](a, rows*cols), rows, cols)
}

// typedArena hands out activations of one type.
type typedArena struct {
	*arena
	bf16 bool
}

func (a typedArena) takeActivation(rows, cols int) activation {
	if a.bf16 {
		return activation{bf16: a.takeMatrix16(rows, cols)}
	}
	return activation{f32: a.takeMatrix(rows, cols)}
}

// takeEnd returns m as the activation at an end of a tower.
func (a typedArena) takeEnd(m device.Mat) activation {
	if a.bf16 {
		return activation{m, a.takeMatrix16(m.Rows, m.Cols)}
	}
	return activation{f32: m}
}

// matrixWithin returns a matrix with padded rows in the memory of b.
func matrixWithin(b device.F32, rows, cols int) device.Mat {
	return device.Mat{Data: b.Slice(0, rows*rowStride(cols)), Rows: rows, Cols: cols, Stride: rowStride(cols)}
}

// rowStride returns the stride of a matrix's rows, in elements: a multiple of a cache line, but not
// of 512 bytes, because then the elements of a column would share few sets of a cache. Products
// with a transposed matrix, which are the gradients of weights, run twice as fast.
func rowStride(cols int) int {
	const line, clash = 16, 128
	n := (cols + line - 1) / line * line
	if n%clash == 0 {
		n += line
	}
	return n
}
