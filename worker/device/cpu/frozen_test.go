package cpu

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/devicetest"
)

func TestFrozenWithEachInstructionSet(t *testing.T) {
	best, err := limitISA("")
	if err != nil {
		t.Fatal(err)
	}
	for kernels := range best + 1 {
		devicetest.RunFrozen(t, func(t testing.TB) device.Device { return openKernels(t, kernels) })
	}
}

// withPackedLane gives a test a lane with packed kernels, and a matrix of drawn numbers.
func withPackedLane(t *testing.T, size int, use func(l *lane, m device.Mat)) {
	d := openKernels(t, -1)
	opened, err := d.NewLane(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := errors.Join(opened.Close(), d.Close()); err != nil {
			t.Error(err)
		}
	}()
	if opened.(*lane).packedKernels() == nil {
		t.Skip("the processor has no packed kernels")
	}
	b, err := device.Alloc[float32](d, size*size)
	if err != nil {
		t.Fatal(err)
	}
	rng, values := rand.New(rand.NewPCG(1, 2)), device.View(d, b)
	for i := range values {
		values[i] = float32(rng.NormFloat64())
	}
	use(opened.(*lane), device.Matrix(b, size, size))
}

// A candidate's score must not depend on its place among the others.
func TestFrozenRowsAreIndependent(t *testing.T) {
	const n, rows = 70, 53
	withPackedLane(t, 3*n, func(l *lane, m device.Mat) {
		f := l.Freeze(m.RowRange(0, n).Columns(0, n), m.Data.Slice(0, n))
		x, together, alone := m.RowRange(n, n+rows).Columns(0, n), m.RowRange(2*n, 2*n+rows).Columns(0, n), m.RowRange(0, 1).Columns(n, 2*n)
		f.Cross(together, x, x)
		for r := range rows {
			f.Cross(alone, x.RowRange(r, r+1), x.RowRange(r, r+1))
			if !slices.Equal(device.View(l.dev, alone.Data)[:n], device.View(l.dev, together.RowRange(r, r+1).Data)[:n]) {
				t.Fatalf("row %d has other bits alone", r)
			}
		}
		if err := l.Sync(); err != nil {
			t.Error(err)
		}
	})
}

func TestFrozenMisuse(t *testing.T) {
	const n = 64
	sumAt := func(knot int32) func(l *lane, m device.Mat) {
		return func(l *lane, m device.Mat) {
			knots := device.I32(m.Data.Slice(n, n+1))
			device.Upload(l, knots, []int32{knot})
			l.FreezeCurves(make([]float32, 3*n), n).Sum(m.RowRange(0, 1), knots, m.RowRange(2, 3).Columns(0, 1))
		}
	}
	for _, c := range []struct {
		want string
		run  func(l *lane, m device.Mat)
	}{
		{"out of range", sumAt(-1)},
		{"out of range", sumAt(2)},
		{"bias has 3", func(l *lane, m device.Mat) { l.Freeze(m, m.Data.Slice(0, 3)) }},
		{"x is 64 x 5", func(l *lane, m device.Mat) { l.Freeze(m, m.Data.Slice(0, n)).Linear(m, m.Columns(0, 5)) }},
		{"y is 2 x 64", func(l *lane, m device.Mat) { l.Freeze(m, m.Data.Slice(0, n)).LinearGELU(m.RowRange(0, 2), m) }},
		{"is 0 x 0", func(l *lane, m device.Mat) { l.Freeze(m, m.Data.Slice(0, n)).Cross(m, device.Mat{}, m) }},
	} {
		withPackedLane(t, n, func(l *lane, m device.Mat) {
			if c.run(l, m); l.Sync() == nil || !strings.Contains(l.Sync().Error(), c.want) {
				t.Errorf("error %v, want one with %q", l.Sync(), c.want)
			}
		})
	}
}
