//go:build cuda

package cuda

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cuda/internal/kernel"
)

// openScratchLane opens a lane with memory for upload and zeros.
func openScratchLane(t *testing.T, settings string) *comparison {
	t.Setenv("RINGLEADER_EMULATION", settings)
	d := openDevice(t)
	t.Cleanup(func() { _ = d.Close() })
	l, err := d.NewLane(nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	addr, err := d.Malloc(8 << 20)
	if err != nil {
		t.Fatal(err)
	}
	return &comparison{l: l.(*lane), memory: scratch{addr: addr}}
}

// TestScatterRowsBits allows scatter_rows to stay outside of the numerics class: its results
// equal those of scatter_add, and those of a plain loop.
func TestScatterRowsBits(t *testing.T) {
	c, rng := openScratchLane(t, "kernels=ptx,blocks=reversed"), rand.New(rand.NewPCG(1, 2))
	draw := func(n int) []float32 {
		x := make([]float32, n)
		for i := range x { // with zeros of both signs, and subnormal numbers
			x[i] = float32(rng.NormFloat64() * []float64{0, 1e-41, 1, 1, 1e4}[rng.IntN(5)])
		}
		return x
	}
	for _, s := range []struct{ table, rows, cols int }{{1025, 1, 1}, {1100, 256, 300}, {3000, 1300, 7}} {
		want, src, index := draw(s.table*s.cols), draw(s.rows*s.cols), make([]int32, s.rows)
		older, newer := device.Matrix(upload(c, want), s.table, s.cols), device.Matrix(upload(c, want), s.table, s.cols)
		for i := range index { // a few rows are popular
			index[i] = int32(s.table - 1 - int(float64(s.table)*math.Pow(rng.Float64(), 4)))
			for col := range s.cols {
				want[int(index[i])*s.cols+col] += src[i*s.cols+col]
			}
		}
		rows, at := device.Matrix(upload(c, src), s.rows, s.cols), upload(c, index)
		c.l.ScatterAdd(newer, rows, at)
		c.l.beginOp("scatter_add").launch(grid{s.table, 1}, kernel.ScatterAdd(older, s.cols, s.table, rows, s.rows, at, c.l.bad, device.F32{}, s.rows))
		for name, m := range map[string]device.Mat{"scatter_add": older, "scatter_rows": newer} {
			got := make([]float32, len(want))
			device.Download(c.l, got, m.Data)
			if err := c.l.Sync(); err != nil || !slices.EqualFunc(got, want, func(a, b float32) bool { return math.Float32bits(a) == math.Float32bits(b) }) {
				t.Errorf("%+v: %s differs from a plain loop; error %v", s, name, err)
			}
		}
	}
}

// TestScatterFollowsTheBatch checks that a larger table adds no work.
func TestScatterFollowsTheBatch(t *testing.T) {
	c := openScratchLane(t, "")
	var launches []device.Launch
	src, index := c.zeros(3, 1), upload(c, []int32{5, 1024, 5})
	c.l.dev.ReportLaunches(func(l device.Launch) { launches = append(launches, l) })
	c.l.ScatterAdd(c.zeros(2000, 1), src, index)
	c.l.ScatterAdd(c.zeros(1_000_000, 1), src, index)
	if err := c.l.Sync(); err != nil || len(launches) != 2 || launches[0] != launches[1] || launches[0].Kernel != "scatter_rows" {
		t.Errorf("launches %+v, error %v: want the same launch of scatter_rows twice", launches, err)
	}
}

func TestScatterRowsOutOfRange(t *testing.T) {
	for _, row := range []int32{-1, 2000} {
		c := openScratchLane(t, "kernels=ptx")
		c.l.ScatterAdd(c.zeros(2000, 1), c.zeros(2, 1), upload(c, []int32{0, row}))
		if err := c.l.Sync(); err == nil || !strings.Contains(err.Error(), "an index is out of range") {
			t.Errorf("row %d of 2000: error %v, want an index out of range", row, err)
		}
	}
}
