//go:build cuda

package cuda

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"gorgonia.org/cu"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// openWithLibrary opens a device that uses cuBLASLt, which the emulated device must have.
func openWithLibrary(t *testing.T) *gpu {
	t.Helper()
	d := openDevice(t).(*gpu)
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	if d.library == nil {
		if os.Getenv("RINGLEADER_PLANTED") != "" {
			t.Fatalf("make test-cuda has a cuBLASLt, but products are by %s", d.products)
		}
		t.Skip(d.products)
	}
	return d
}

// productsOf computes products of the rows of a matrix with each other, `again` times and in both
// precisions. It calls between after each repetition but the last.
func productsOf(t *testing.T, d device.Device, again int, between func(l *lane)) (sums []float32) {
	t.Helper()
	const rows, inner = 40, 100
	l, err := d.NewLane(nil)
	if err != nil {
		t.Fatal(err)
	}
	buf, err := device.Alloc[float32](d, rows*inner+rows*rows)
	if err != nil {
		t.Fatal(err)
	}
	x := make([]float32, rows*inner)
	for i := range x {
		x[i] = float32(i*i%977) / 7
	}
	device.Upload(l, buf, x)
	a, c := device.Matrix(buf, rows, inner), device.Matrix(buf.Slice(rows*inner, buf.N), rows, rows)
	for i := range again {
		for _, precision := range d.(*gpu).listPrecisions() {
			l.SetPrecision(precision)
			l.MatMul(c, 1, a, false, a, true, 0)
			got := make([]float32, rows*rows)
			device.Download(l, got, c.Data)
			sums = append(sums, got...)
		}
		if between != nil && i < again-1 {
			between(l.(*lane))
		}
	}
	if err := errors.Join(l.Sync(), l.Close()); err != nil {
		t.Fatal(err)
	}
	d.Free(buf.Addr)
	return sums
}

// TestClass checks that the numerics class differs between cuBLASLt and the package's own kernels,
// whose products have different bits.
func TestClass(t *testing.T) {
	with := openWithLibrary(t)
	without := openWith(t, Options{OwnProducts: true})
	defer without.Close()
	if prefix := without.Class() + "/cublaslt-"; !strings.HasPrefix(with.Class(), prefix) {
		t.Errorf("with cuBLASLt the class is %s: want it to begin with %s", with.Class(), prefix)
	}
	if slices.Equal(productsOf(t, with, 1, nil), productsOf(t, without, 1, nil)) {
		t.Error("products of cuBLASLt have the bits of gemm.cu, so this test shows nothing")
	}
	if with, without := Products(with), Products(without); !strings.HasPrefix(with, "cuBLASLt ") || strings.Contains(without, "cuBLASLt ") {
		t.Errorf("products are by %q and %q", with, without)
	}
}

// TestClassOfAlgorithms checks that the numerics class depends on the algorithms that cuBLASLt
// selects.
func TestClassOfAlgorithms(t *testing.T) {
	if !isEmulated(t) {
		t.Skip("only the emulated device has settings")
	}
	var classes []string
	for _, setting := range []string{"", "sums=whole", ""} {
		t.Run(setting, func(t *testing.T) {
			t.Setenv("RINGLEADER_EMULATION", setting) // read when the first context is created
			classes = append(classes, openWithLibrary(t).Class())
		})
	}
	if classes[0] == classes[1] || classes[0] != classes[2] {
		t.Errorf("classes with split, whole and split sums are %q: want only the second to differ", classes)
	}
}

// TestPlans checks that a lane creates the same plans again after it has dropped them, and that
// only the first product allocates memory.
func TestPlans(t *testing.T) {
	d := openWithLibrary(t)
	const times = 3
	var free []int64
	got := productsOf(t, d, times, func(l *lane) {
		if len(l.plans) != len(d.listPrecisions()) {
			t.Errorf("%d plans for one product in each precision", len(l.plans))
		}
		if err := d.withContext(func() error {
			l.dropPlans()
			n, _, err := cu.MemInfo()
			free = append(free, n)
			return err
		}); err != nil {
			t.Error(err)
		}
	})
	if n := len(got) / times; !slices.Equal(got[:n], got[n:2*n]) || !slices.Equal(got[:n], got[2*n:]) {
		t.Error("products differ after the plans were dropped")
	}
	if isEmulated(t) && free[0] != free[1] { // other processes may also use a GPU
		t.Errorf("free memory went from %d to %d bytes", free[0], free[1])
	}
}

// TestFewPlans multiplies with 700 numbers of tokens, which need 16 plans for each doubling.
func TestFewPlans(t *testing.T) {
	c := openScratchLane(t, "")
	if c.l.dev.library == nil {
		t.Skip(c.l.dev.products)
	}
	const most = 1024
	x, sum := device.Matrix(upload(c, slices.Repeat([]float32{1}, 2*most)), most, 2), c.zeros(2, 2)
	for tokens := most; tokens > most-700; tokens-- {
		c.l.MatMul(sum, 1, x.RowRange(0, tokens), true, x.RowRange(0, tokens), false, 0)
		if got := download(c, sum.Data); got[3] != float32(tokens) {
			t.Fatalf("the sum of %d ones is %v; error %v", tokens, got[3], c.l.Sync())
		}
	}
	classes := 0
	for shape := range c.l.plans {
		if shape == shape.Class() {
			classes++
		}
	}
	refused := len(c.l.plans) - classes
	t.Logf("%d plans for classes, and %d for shapes that these do not fit", classes, refused)
	if classes > 2*16 || (isEmulated(t) && refused != 1) {
		t.Error("want at most 32, and on the emulated device 1")
	}
}

// TestLateProducts checks that products do not depend on synchronisation with the host.
func TestLateProducts(t *testing.T) {
	var now []float32
	t.Run("now", func(t *testing.T) { now = productsOf(t, openWithLibrary(t), 2, nil) })
	// The variable is read when the first context is created. Its other settings name the GPU.
	t.Setenv("RINGLEADER_EMULATION", "work=late,"+os.Getenv("RINGLEADER_EMULATION"))
	t.Run("late", func(t *testing.T) {
		if !slices.Equal(productsOf(t, openWithLibrary(t), 2, nil), now) {
			t.Error("products depend on when the stream does its work")
		}
	})
}

// TestProductBeyond checks that the emulated library detects products that access memory out of
// bounds.
func TestProductBeyond(t *testing.T) {
	if os.Getenv("RINGLEADER_PLANTED") == "" {
		t.Skip("RINGLEADER_PLANTED is not set: only the emulated device finds every access beyond its memory")
	}
	for name, beyond := range map[string]int{"a": 0, "b": 1, "c": 2} {
		t.Run(name, func(t *testing.T) {
			d := openDevice(t)
			defer d.Close() // the device is lost, so errors are expected
			l, err := d.NewLane(nil)
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			var m [3]device.Mat
			for i := range m {
				buf, err := device.Alloc[float32](d, 64*64)
				if err != nil {
					t.Fatal(err)
				}
				m[i] = device.Matrix(buf, 64, 64)
			}
			m[beyond].Data.Addr += 4
			l.MatMul(m[2], 1, m[0], false, m[1], false, 0)
			if err := l.Sync(); !errors.Is(err, cu.IllegalAddress) && (err == nil || !strings.Contains(err.Error(), "EXECUTION_FAILED")) {
				t.Errorf("a matrix reaches 4 bytes too far, and the lane's error is %v", err)
			}
		})
	}
}

// TestLostInProduct checks that a device that fails in a product is reported as lost.
func TestLostInProduct(t *testing.T) {
	if os.Getenv("RINGLEADER_PLANTED") == "" {
		t.Skip("RINGLEADER_PLANTED is not set: only the emulated device fails when it is told to")
	}
	t.Setenv("RINGLEADER_EMULATION", "fail=1")
	d := openDevice(t)
	l, err := d.NewLane(nil)
	if err != nil {
		t.Fatal(err)
	}
	buf, err := device.Alloc[float32](d, 64)
	if err != nil {
		t.Fatal(err)
	}
	m := device.Matrix(buf, 8, 8)
	l.MatMul(m, 1, m, false, m, false, 0)
	if err := l.Sync(); err == nil || !strings.Contains(err.Error(), "EXECUTION_FAILED") || !strings.Contains(err.Error(), "has lost the device") {
		t.Errorf("the lane's error is %v", err)
	}
	_ = l.Close() // the device is lost, so errors are expected
	_ = d.Close()
}

// TestWarmUp checks that a device that has been warmed up has no memory or lanes left from it.
func TestWarmUp(t *testing.T) {
	d := openWith(t, Options{WarmUp: true}).(*gpu)
	if len(d.sizes) != 0 || d.open != 0 {
		t.Errorf("%d allocations and %d lanes are left", len(d.sizes), d.open)
	}
	if err := d.Close(); err != nil {
		t.Error(err)
	}
}
