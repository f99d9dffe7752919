package cpu

import (
	"github.com/ringleader-dev/ringleader/internal/vectoradd"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu/internal/fused"
)

var (
	_ device.Fused     = (*lane)(nil)
	_ device.WordAdder = (*lane)(nil)
)

// ToWords implements device.Fused. It leaves the work to the other operators.
func (*lane) ToWords(device.Words, device.F32, bool, device.I8, device.I64) (done int) { return 0 }

// FromWords implements device.Fused for exact64 and exact32.
func (l *lane) FromWords(x device.F32, w device.Words, divisor float64) (total int64, squares float64, ok bool) {
	o := l.beginOp("FromWords")
	if o.Conversion(w, x); !o.OK() {
		return 0, 0, false
	}
	switch values := device.View(l.dev, x); w.Bytes {
	case 8:
		return fused.FromFixed(values, viewWords[int64](l, w.Addr, w.N), divisor)
	case 4:
		return fused.FromBlocks(values, viewWords[int32](l, w.Addr, w.N), device.View(l.dev, w.Exponents), w.Fraction, divisor)
	}
	return 0, 0, false
}

// AddWords implements device.WordAdder.
func (l *lane) AddWords(dst, src uintptr, n, bytes int) {
	o := l.beginOp("AddWords")
	o.WordVector(dst, n, bytes)
	o.WordVector(src, n, bytes)
	switch {
	case !o.OK():
	case bytes == 2:
		vectoradd.Add(viewWords[int16](l, dst, n), viewWords[int16](l, src, n))
	case bytes == 4:
		vectoradd.Add(viewWords[int32](l, dst, n), viewWords[int32](l, src, n))
	default:
		vectoradd.Add(viewWords[int64](l, dst, n), viewWords[int64](l, src, n))
	}
}

func viewWords[T device.Number](l *lane, addr uintptr, n int) []T {
	return device.View(l.dev, device.Buf[T]{Addr: addr, N: n})
}
