// Package packed has the CPU's kernels for device.Frozen and device.Curves.
//
// A general product copies its weights into panels on every call, and leaves the bias and the next
// operator to further passes over the result. Here the weights are copied once, and a tile of the
// result is finished while it is in registers.
//
// The kernels fuse multiplications and additions, and training does not use them, so their source
// is outside of the numerics class. Each sum runs in the order of its inputs. A row of a result
// therefore has the same bits in any batch, and with any of the instruction sets.
//
// Callers check the shapes.
package packed

// #cgo CFLAGS: -std=c23 -O3 -Wall -Wextra -Wno-psabi
// #cgo CFLAGS: -fstack-protector-strong -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2
// #include "packed.h"
import "C"

import (
	"runtime"
	"unsafe"

	"golang.org/x/sys/cpu"
)

// Mat is a row-major matrix: element (r, c) is Data[r*Stride + c].
type Mat struct {
	Data               []float32
	Rows, Cols, Stride int
}

// Kernels are the kernels for one instruction set.
type Kernels struct{ c *C.packed_kernels }

// FindKernels returns the kernels for vectors of a number of bits, or nil if the processor cannot
// run any. The caller knows that the processor has such vectors.
func FindKernels(bits int) *Kernels {
	c := C.packed_find_kernels(C.int(bits))
	if c == nil || runtime.GOARCH == "amd64" && !cpu.X86.HasFMA {
		return nil
	}
	return &Kernels{c}
}

// makeAligned returns n zeros that begin at a cache line.
func makeAligned(n int) []float32 {
	const line = 64
	x := make([]float32, n+line/4)
	return x[-uintptr(unsafe.Pointer(&x[0]))%line/4:][:n]
}

func floatsArg(x []float32) *C.float { return (*C.float)(unsafe.SliceData(x)) }

// Map is a linear map with packed weights.
type Map struct {
	kernels *Kernels
	// panels has, for each panel of outputs, a row with their biases and a row for each input.
	panels []float32
}

// PackMap copies the weights, outputs x inputs, and the bias.
func (k *Kernels) PackMap(w Mat, bias []float32) *Map {
	width := int(k.c.panel)
	size := (1 + w.Cols) * width
	m := &Map{k, makeAligned((w.Rows + width - 1) / width * size)}
	for out := range w.Rows {
		column := m.panels[out/width*size+out%width:]
		column[0] = bias[out]
		for in, x := range w.Data[out*w.Stride:][:w.Cols] {
			column[(1+in)*width] = x
		}
	}
	return m
}

// Ending says what Apply makes of z = x*w^T + bias.
type Ending int

// The endings.
const (
	Linear Ending = C.PACKED_LINEAR // z
	GELU   Ending = C.PACKED_GELU   // GELU(z)
	Cross  Ending = C.PACKED_CROSS  // x0*z + x
)

// Apply writes y. Only Cross reads x0.
func (m *Map) Apply(y, x0, x Mat, ending Ending) {
	C.packed_apply(m.kernels.c, floatsArg(y.Data), floatsArg(x0.Data), floatsArg(x.Data), floatsArg(m.panels), C.packed_shape{
		rows: C.int64_t(y.Rows), inputs: C.int64_t(x.Cols), outputs: C.int64_t(y.Cols),
		y_stride: C.int64_t(y.Stride), x0_stride: C.int64_t(x0.Stride), x_stride: C.int64_t(x.Stride),
	}, C.int(ending))
}

// CurveColumns divides the number of columns of every table of curves.
const CurveColumns = 64

// Curves is a table of knots.
type Curves struct {
	kernels *Kernels
	table   []float32
}

// PackCurves copies a dense table.
func (k *Kernels) PackCurves(table []float32, cols int) *Curves {
	c := &Curves{k, makeAligned(len(table) / cols * cols)}
	copy(c.table, table)
	return c
}

// Sum is device.Curves.Sum. It returns false if a knot or its successor is outside of the table.
func (c *Curves) Sum(y Mat, knots []int32, shares Mat) bool {
	return C.packed_sum(c.kernels.c, floatsArg(y.Data), (*C.int32_t)(unsafe.SliceData(knots)), floatsArg(shares.Data),
		floatsArg(c.table), C.int64_t(len(c.table)/y.Cols), C.packed_shape{
			rows: C.int64_t(y.Rows), inputs: C.int64_t(shares.Cols), outputs: C.int64_t(y.Cols),
			y_stride: C.int64_t(y.Stride), x_stride: C.int64_t(shares.Stride),
		}) != 0
}
