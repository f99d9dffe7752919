package kernel

import "github.com/ringleader-dev/ringleader/worker/device"

// Matrix is a row-major matrix of float32 or bfloat16.
type Matrix struct {
	Addr               uintptr
	Rows, Cols, Stride int
	BFloat16           bool
}

// Of returns m as a Matrix.
func Of(m device.Mat) Matrix { return Matrix{m.Data.Addr, m.Rows, m.Cols, m.Stride, false} }

// Of16 returns m as a Matrix.
func Of16(m device.Mat16) Matrix { return Matrix{m.Data.Addr, m.Rows, m.Cols, m.Cols, true} }

// Floats is the inverse of Of.
func (m Matrix) Floats() device.Mat {
	return device.Mat{Data: device.F32{Addr: m.Addr, N: m.Rows * m.Stride}, Rows: m.Rows, Cols: m.Cols, Stride: m.Stride}
}

// ElementBytes returns the size of an element.
func (m Matrix) ElementBytes() int {
	if m.BFloat16 {
		return 2
	}
	return 4
}

// Bytes returns the size of all elements, without the gaps between rows.
func (m Matrix) Bytes() int { return m.Rows * m.Cols * m.ElementBytes() }

// RowRange returns rows lo..hi-1, sharing the memory.
func (m Matrix) RowRange(lo, hi int) Matrix {
	m.Addr, m.Rows = m.Addr+uintptr(lo*m.Stride*m.ElementBytes()), hi-lo
	return m
}

// Columns returns columns lo..hi-1, sharing the memory.
func (m Matrix) Columns(lo, hi int) Matrix {
	m.Addr, m.Cols = m.Addr+uintptr(lo*m.ElementBytes()), hi-lo
	return m
}
