//go:build cuda

package cuda

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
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

func openHopper(t *testing.T) *comparison {
	t.Helper()
	c := openHardware(t)
	if c.l.dev.hopper == nil {
		t.Skip("the GPU does not run the kernels in kernels/hopper")
	}
	return c
}

// results maps the name of each output to its values.
type results map[string][]float32

func (c *comparison) widened(m device.Mat16) (x []float32) {
	for _, half := range download(c, m.Data) {
		x = append(x, fromBFloat16(half))
	}
	return x
}

// poisoned returns memory for a result, filled with NaN.
func (c *comparison) poisoned(rows, cols int) twin {
	nan := float32(math.NaN())
	return twin{
		device.Matrix(upload(c, slices.Repeat([]float32{nan}, rows*cols)), rows, cols),
		device.Matrix16(upload(c, slices.Repeat([]int16{-1}, rows*cols)), rows, cols),
	}
}

// compareWithPortable requires that Hopper's kernels repeat their bits, and that each element is
// near the portable kernels', relative to the largest one. It then frees all buffers.
func (c *comparison) compareWithPortable(t *testing.T, name string, tolerance float64, compute func() results) {
	t.Helper()
	got, again := compute(), compute()
	hopper := c.l.dev.hopper
	c.l.dev.hopper = nil
	want := compute()
	c.l.dev.hopper = hopper
	c.requireNear(t, name, tolerance, got, want)
	for result, x := range got {
		if !slices.Equal(x, again[result]) {
			t.Errorf("%s: %s does not repeat", name, result)
		}
	}
}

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

// TestHopperGELU has shapes in which a block takes no tile, one, or many, and tiles that are cut
// off.
func TestHopperGELU(t *testing.T) {
	c := openHopper(t)
	shapes := [][3]int{{128, 64, 256}, {1, 8, 8}, {3001, 768, 3072}, {40000, 32, 64}}
	for range 12 {
		shapes = append(shapes, [3]int{1 + c.rng.IntN(1500), 8 + 8*c.rng.IntN(60), 8 + 8*c.rng.IntN(130)})
	}
	for i, s := range shapes {
		rows, narrow, wide := s[0], s[1], s[2]
		deviation, drop := 1/math.Sqrt(float64(narrow)), device.Dropout{Key: uint64(i), Rate: []float32{0.1, 0}[i%2]}
		x, up, bias := c.input(rows, narrow, 1).bf16, c.input(wide, narrow, deviation).bf16, c.input(1, wide, 1).bf16
		down, factors := c.input(narrow, wide, deviation).bf16, c.input(rows, wide, 1).bf16
		c.compareWithPortable(t, fmt.Sprint(s), 1.0/64, func() results {
			y, slope, dx := c.poisoned(rows, wide).bf16, c.result(rows, wide).bf16, c.result(rows, wide).bf16
			dbias, dw := c.zeros(1, wide), c.zeros(narrow, wide)
			c.narrow.LinearGELU(y, slope, x, up, bias, drop)
			c.narrow.LinearGELUBackward(dx, dbias.Data, dw, x, factors, down, factors)
			return results{"y": c.widened(y), "slope": c.widened(slope), "dx": c.widened(dx), "dbias": download(c, dbias.Data)}
		})
	}
}

// drawLoss draws a loss in which tokens have sliding bands of up to `band` positives, or none.
func (c *comparison) drawLoss(users, longest, band, pool, dim int) *device.AllAction {
	items, words := pool+c.rng.IntN(pool+1), (pool+31)/32
	a := &device.AllAction{Pool: pool, InvTau: float32(5 + c.rng.IntN(30))}
	offsets, mask := []int32{0}, make([]uint32, users*words)
	for range users {
		lo := int32(len(a.HostPositive))
		hi := lo
		for range c.rng.IntN(longest + 1) {
			lo += c.rng.Int32N(3)
			hi = max(hi, lo+c.rng.Int32N(int32(band)+1))
			a.Lo, a.Hi = append(a.Lo, lo), append(a.Hi, []int32{lo, hi, hi, hi, hi}[c.rng.IntN(5)])
		}
		for len(a.HostPositive) < int(hi)+1 { // a few items are popular
			a.HostPositive = append(a.HostPositive, int32(float64(items)*math.Pow(c.rng.Float64(), 3)))
		}
		offsets = append(offsets, int32(len(a.Lo)))
	}
	for i := range mask {
		if mask[i] = c.rng.Uint32() & c.rng.Uint32(); i/words == 1 {
			mask[i] = math.MaxUint32
		}
	}
	weights, deviation := make([]float32, len(a.Lo)), 1/math.Sqrt(float64(dim))
	for i := range weights {
		weights[i] = c.rng.Float32()
	}
	a.Users, a.Items = c.input(len(a.Lo), dim, deviation).f32, c.input(items, dim, deviation).f32
	a.PoolBias, a.PosBias = c.input(1, pool, 2).f32.Data, c.input(1, len(a.HostPositive), 2).f32.Data
	a.Seg, a.Mask = device.Segments{Host: offsets, Dev: upload(c, offsets)}, upload(c, mask)
	a.Weight, a.Positive = upload(c, weights), upload(c, a.HostPositive)
	return a
}

func TestHopperLoss(t *testing.T) {
	c := openHopper(t)
	c.l.SetPrecision(device.BFloat16)
	shapes := [][5]int{{3, 60, 20, 96, 256}, {40, 256, 170, 13192, 256}, {3000, 3, 1, 500, 64}, {3, 200, 3000, 1, 256}}
	for range 12 {
		shapes = append(shapes, [5]int{3 + c.rng.IntN(30), 2 + c.rng.IntN(300), 1 + c.rng.IntN(300), 1 + c.rng.IntN(2000), 16 + c.rng.IntN(241)})
	}
	for _, s := range shapes {
		a := c.drawLoss(s[0], s[1], s[2], s[3], s[4])
		c.compareWithPortable(t, fmt.Sprint(s), 1.0/64, func() results {
			du, dv, out := c.poisoned(a.Users.Rows, s[4]).f32, c.poisoned(a.Items.Rows, s[4]).f32, upload(c, make([]float64, 2))
			c.l.DenseAllAction(out, du, dv, a)
			sums := download(c, out)
			return results{"loss": {float32(sums[0])}, "tau": {float32(sums[1])}, "du": download(c, du.Data), "dv": download(c, dv.Data)}
		})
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
