//go:build cuda

package cuda

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// TestSelfCheck checks that sound kernels pass, with all sources of products. TestPlantedFaults
// runs it with faulty ones.
func TestSelfCheck(t *testing.T) {
	t.Setenv("RINGLEADER_EMULATION", "kernels=ptx")
	for name, o := range map[string]Options{"library": {}, "own": {OwnProducts: true}} {
		t.Run(name, func(t *testing.T) {
			d := openWith(t, o).(*gpu)
			if d.noBFloat16 != nil {
				defer d.Close()
				t.Skip(d.noBFloat16)
			}
			if err := d.BFloat16Fault(); err != nil || !d.check.done {
				t.Errorf("verdict %v, done %t", err, d.check.done)
			}
			if len(d.sizes) != 0 || d.Close() != nil {
				t.Errorf("%d allocations and %d lanes are left", len(d.sizes), d.open)
			}
		})
	}
}

// TestNarrowMisuse checks that each wrong argument is named, and that no kernel gets it.
func TestNarrowMisuse(t *testing.T) {
	d := openDevice(t).(*gpu)
	defer d.Close()
	memory, err := device.Alloc[float32](d, 1<<14)
	if err != nil {
		t.Fatal(err)
	}
	v := func(n int) device.F32 { return memory.Slice(0, n) }
	f := func(rows, cols int) device.Mat { return device.Matrix(memory, rows, cols) }
	h := func(rows, cols int) device.Mat16 { return device.Matrix16(device.I16(memory), rows, cols) }
	norm := func(cols int) device.Norm16 {
		return device.Norm16{Y: h(2, cols), Gamma: v(cols), Beta: v(cols), Mean: v(2), RStd: v(2)}
	}
	x, shifted, short := h(2, 8), h(2, 8), h(2, 8)
	shifted.Data.Addr, short.Data.N = memory.Addr+8, 15
	seg := device.Segments{Host: []int32{0, 2}, Dev: device.I32(v(2))}
	for want, misuse := range map[string]func(n device.Narrow){
		"dst has 12 columns":    func(n device.Narrow) { n.Round(h(2, 12), f(2, 12)) },
		"dst has the address":   func(n device.Narrow) { n.Round(shifted, f(2, 8)) },
		"and stride 9":          func(n device.Narrow) { n.Widen(f(2, 9).Columns(0, 8), x) },
		"bias is 1 x 16":        func(n device.Narrow) { n.Linear(x, x, h(8, 8), h(1, 16)) },
		"dw is 8 x 7":           func(n device.Narrow) { n.LinearBackward(x, f(8, 7), x, x, h(8, 8)) },
		"buffer of 15 elements": func(n device.Narrow) { n.LinearGELU(x, short, x, h(8, 8), h(1, 8), device.Dropout{}) },
		"drop.Rate is 1":        func(n device.Narrow) { n.LinearGELU(x, x, x, h(8, 8), h(1, 8), device.Dropout{Rate: 1}) },
		"dbias has 7 elements":  func(n device.Narrow) { n.BiasBackward(v(7), x) },
		"slope is 1 x 8":        func(n device.Narrow) { n.LinearGELUBackward(x, v(8), f(8, 8), x, x, h(8, 8), h(1, 8)) },
		"x has 4104 columns":    func(n device.Narrow) { n.LayerNorm(f(2, 4104), norm(4104)) },
		"branch is 1 x 8":       func(n device.Narrow) { n.AddNorm(f(2, 8), f(2, 8), h(1, 8), device.Dropout{}, norm(8)) },
		"branch.DBias has 0": func(n device.Narrow) {
			n.LayerNormBackward(f(2, 8), v(8), v(8), x, f(2, 8), norm(8), device.BranchGradient{DY: x})
		},
		"heads is 0":             func(n device.Narrow) { n.Attention(x, h(2, 24), v(2), seg, 0) },
		"a head has 4 columns":   func(n device.Narrow) { n.Attention(x, h(2, 24), v(4), seg, 2) },
		"a head has 104 columns": func(n device.Narrow) { n.Attention(h(2, 104), h(2, 312), v(2), seg, 1) },
		"dqkv is 2 x 8":          func(n device.Narrow) { n.AttentionBackward(x, x, x, h(2, 24), v(2), seg, 1) },
	} {
		l, err := d.NewLane(nil)
		if err != nil {
			t.Fatal(err)
		}
		d.ReportLaunches(func(launch device.Launch) { t.Errorf("%s: %s was launched", want, launch.Kernel) })
		misuse(device.AsNarrow(l))
		if err := l.Sync(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want one with %q", err, want)
		}
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	}
}
