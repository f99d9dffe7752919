package bench

import (
	"math/rand/v2"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// allocations are the buffers of a benchmark on a device.
type allocations struct {
	dev       device.Device
	addresses []uintptr
	err       error // of the first allocation that failed; later uploads do nothing
}

// upload copies x to a new buffer.
func upload[T device.Number](a *allocations, lane device.Lane, x []T) (to device.Buf[T]) {
	if a.err != nil {
		return to
	}
	if to, a.err = device.Alloc[T](a.dev, len(x)); a.err == nil {
		a.addresses = append(a.addresses, to.Addr)
		device.Upload(lane, to, x)
	}
	return to
}

// uploadMatrix copies rows of a width to a new buffer.
func uploadMatrix(a *allocations, lane device.Lane, x []float32, width int) device.Mat {
	return device.Mat{Data: upload(a, lane, x), Rows: len(x) / width, Cols: width, Stride: width}
}

func (a *allocations) free() {
	for _, address := range a.addresses {
		a.dev.Free(address)
	}
}

// randomNormals returns n numbers of the standard normal distribution.
func randomNormals(rng *rand.Rand, n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(rng.NormFloat64())
	}
	return x
}
