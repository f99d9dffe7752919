//go:build cuda

package cuda

import (
	"errors"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cuda/internal/kernel"
)

// scratch is device memory of a lane that grows as needed. Each operator, or each product, uses it
// from the beginning. The stream runs them in order, so that the previous one has finished with it.
type scratch struct {
	addr  uintptr
	room  int // bytes
	taken int // bytes that have been taken from the beginning
}

// fitScratch calls reserve, which takes all buffers of the operator and queues no work. If the
// memory must grow, it calls reserve again.
func (o op) fitScratch(reserve func(s *scratch)) { o.fitInto(&o.l.scratch, reserve) }

// onlyScratch returns n elements to an operator that needs no other buffer.
func onlyScratch[T device.Number](o op, n int) (b device.Buf[T]) {
	o.fitScratch(func(s *scratch) { b = take[T](s, n) })
	return b
}

func (o op) fitInto(s *scratch, reserve func(s *scratch)) {
	s.taken = 0
	reserve(s)
	if !o.OK() || s.taken <= s.room {
		return
	}
	need := s.taken + s.taken/2 // avoids an allocation at each step of slowly growing batches
	err := o.l.dev.withContext(func() (err error) {
		if s.addr != 0 {
			if err = errors.Join(o.l.waitForStream(), o.l.dev.freeMemory(s.addr)); err != nil {
				return err
			}
			s.addr, s.room = 0, 0
		}
		if s.addr, err = o.l.dev.allocateZeroed(need); err == nil {
			s.room = need
		}
		return err
	})
	if err != nil {
		o.Fail("scratch memory: %w", err)
	}
	s.taken = 0
	reserve(s)
}

// take returns the next n elements, aligned to 256 bytes.
func take[T device.Number](s *scratch, n int) device.Buf[T] {
	b := device.Buf[T]{Addr: s.addr + uintptr(s.taken), N: n}
	s.taken += roundUp(b.Bytes(), 256)
	return b
}

// takeMatrix returns a matrix whose rows begin at multiples of 16 bytes.
func (s *scratch) takeMatrix(rows, cols int, bf16 bool) kernel.Matrix {
	m := kernel.Matrix{Rows: rows, Cols: cols, BFloat16: bf16}
	m.Stride = roundUp(cols, 16/m.ElementBytes())
	m.Addr = take[int8](s, rows*m.Stride*m.ElementBytes()).Addr
	return m
}
