package cpu

import (
	"errors"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// TestBFloat16Products compares the processor's way of multiplying with rounded copies, on drawn
// shapes around the borders of vectors, tiles and blocks. The operands round to small integers, so
// all sums are exact, and both ways must give the same numbers. Gaps between rows are NaN.
func TestBFloat16Products(t *testing.T) {
	d := openKernels(t, -1)
	opened, err := d.NewLane(nil)
	if err != nil {
		t.Fatal(err)
	}
	l, rng := opened.(*lane), rand.New(rand.NewPCG(1, 2))
	drawSize := func(borders ...int) int { return max(1, borders[rng.IntN(len(borders))]+rng.IntN(7)-3) }
	drawMatrix := func(rows, cols int, isTransposed bool) device.Mat {
		if isTransposed {
			rows, cols = cols, rows
		}
		stride := cols + rng.IntN(3)
		values := make([]float32, (rows-1)*stride+cols)
		for i := range values {
			if values[i] = float32(rng.IntN(15)-7) * 1.001; i%stride >= cols {
				values[i] = float32(math.NaN())
			}
		}
		memory, err := device.Alloc[float32](d, len(values))
		if err != nil {
			t.Fatal(err)
		}
		device.Upload(l, memory, values)
		return device.Mat{Data: memory, Rows: rows, Cols: cols, Stride: stride}
	}
	for range 200 {
		m, n, k := drawSize(1, 6, 12, 20, 192), drawSize(1, 16, 32, 48, 64, 512), drawSize(1, 16, 32, 256, 512)
		transA, transB, beta := rng.IntN(2) == 0, rng.IntN(2) == 0, float32(rng.IntN(3))
		a, b, c := drawMatrix(m, k, transA), drawMatrix(k, n, transB), drawMatrix(m, n, false)
		before, got, want := make([]float32, c.Data.N), make([]float32, c.Data.N), make([]float32, c.Data.N)
		device.Download(l, before, c.Data)
		for i, x := range before {
			before[i] = float32(math.Round(float64(x)))
		}
		multiply := func(result []float32) {
			device.Upload(l, c.Data, before)
			l.MatMul(c, -0.5, a, transA, b, transB, beta)
			device.Download(l, result, c.Data)
		}
		l.SetPrecision(device.BFloat16)
		multiply(got)
		l.forceRounding()
		multiply(want)
		for i := range got {
			if isGap := i%c.Stride >= n; isGap && !math.IsNaN(float64(got[i])) || !isGap && got[i] != want[i] {
				t.Fatalf("%dx%dx%d, transposed %t and %t, beta %g: element %d is %g, want %g", m, n, k, transA, transB, beta, i, got[i], want[i])
			}
		}
		for _, x := range []device.Mat{a, b, c} {
			d.Free(x.Data.Addr)
		}
	}
	if err := errors.Join(l.Sync(), l.Close(), d.Close()); err != nil {
		t.Error(err)
	}
}
