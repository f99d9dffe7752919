//go:build cuda

package cuda

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// openHardware opens a lane of a real GPU, with a gigabyte for the buffers of a comparison.
func openHardware(t *testing.T) *comparison {
	t.Helper()
	if isEmulated(t) {
		t.Skip("these sizes need a real GPU")
	}
	d := openDevice(t)
	t.Cleanup(func() { _ = d.Close() })
	addr, err := d.Malloc(1 << 30)
	if err != nil {
		t.Fatal(err)
	}
	l, err := d.NewLane(nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return &comparison{l: l.(*lane), narrow: device.AsNarrow(l), memory: scratch{addr: addr}, rng: rand.New(rand.NewPCG(3, 4))}
}

// results are those of a computation, by name.
type results map[string][]float32

// requireNear bounds each error relative to the largest element. It frees all buffers.
func (c *comparison) requireNear(t *testing.T, name string, tolerance float64, got, want results) {
	t.Helper()
	c.l.Zero(c.memory.addr, c.memory.taken)
	c.memory.taken = 0
	if err := c.l.Sync(); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	for result, w := range want {
		var largest float64
		for _, x := range w {
			largest = max(largest, math.Abs(float64(x)))
		}
		for i, x := range got[result] {
			if !(math.Abs(float64(x-w[i])) <= tolerance*largest) {
				t.Errorf("%s: element %d of %s is %v, want %v (the largest is %v)", name, i, result, x, w[i], largest)
				break
			}
		}
	}
}

// TestClassesOnHardware compares cuBLASLt with this package's products, on shapes whose algorithms
// were selected for others.
func TestClassesOnHardware(t *testing.T) {
	c := openHardware(t)
	library := c.l.dev.library
	if library == nil {
		t.Skip(c.l.dev.products)
	}
	for i := range 120 {
		rows, in, out := 1+c.rng.IntN(1<<(7+i%9)), 1+c.rng.IntN(1<<(5+i%4)), 1+c.rng.IntN(1<<(5+i%5))
		x, w, dy := c.input(rows, in, 1).f32, c.input(out, in, 1).f32, c.input(rows, out, 1).f32
		precisions := c.l.dev.listPrecisions()
		c.l.SetPrecision(precisions[c.rng.IntN(len(precisions))])
		compute := func() results {
			y, dx, dw := c.zeros(rows, out), c.zeros(rows, in), c.zeros(out, in)
			c.l.Linear(y, x, w, device.F32{})
			c.l.LinearBackward(dx, dw, device.F32{}, dy, x, w, device.Mat{})
			return results{"y": download(c, y.Data), "dx": download(c, dx.Data), "dw": download(c, dw.Data)}
		}
		got := compute()
		c.l.dev.library = nil
		want := compute()
		c.l.dev.library = library
		c.requireNear(t, fmt.Sprint(rows, in, out, c.l.bf16), 2e-4, got, want)
	}
	if count, latest := DeclinedProducts(c.l.dev); count > 0 {
		t.Errorf("cuBLASLt has declined %d products, such as %v", count, latest)
	}
}
