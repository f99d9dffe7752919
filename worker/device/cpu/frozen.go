package cpu

// #include "kernels.h"
import "C"

import (
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu/internal/packed"
)

var (
	_ device.Freezer      = (*lane)(nil)
	_ device.CurveFreezer = (*lane)(nil)
)

// packedKernels returns the best kernels within the device's instruction set, or nil.
func (l *lane) packedKernels() *packed.Kernels {
	switch l.dev.isa {
	case C.CPU_AVX512:
		return packed.FindKernels(512)
	case C.CPU_AVX2:
		return packed.FindKernels(256)
	}
	return packed.FindKernels(128)
}

func (l *lane) viewMat(m device.Mat) packed.Mat {
	return packed.Mat{Data: device.View(l.dev, m.Data), Rows: m.Rows, Cols: m.Cols, Stride: m.Stride}
}

// Freeze implements device.Freezer.
func (l *lane) Freeze(w device.Mat, bias device.F32) device.Frozen {
	o, kernels := l.beginOp("Freeze"), l.packedKernels()
	o.Mat("w", w, w.Rows, w.Cols)
	device.CheckVec(o.Check, "bias", bias, w.Rows)
	if !o.OK() || kernels == nil || w.Rows == 0 || w.Cols == 0 {
		return nil
	}
	return &frozenMap{l, kernels.PackMap(l.viewMat(w), device.View(l.dev, bias)), w.Cols, w.Rows}
}

type frozenMap struct {
	l               *lane
	packed          *packed.Map
	inputs, outputs int
}

func (m *frozenMap) Linear(y, x device.Mat) {
	m.applyMap(m.l.beginOp("Linear"), y, device.Mat{}, x, packed.Linear)
}

func (m *frozenMap) LinearGELU(y, x device.Mat) {
	m.applyMap(m.l.beginOp("LinearGELU"), y, device.Mat{}, x, packed.GELU)
}

func (m *frozenMap) Cross(y, x0, x device.Mat) {
	o := m.l.beginOp("Cross")
	o.Multiply(y, x0, x, device.Mat{})
	m.applyMap(o, y, x0, x, packed.Cross)
}

func (m *frozenMap) applyMap(o op, y, x0, x device.Mat, ending packed.Ending) {
	o.Mat("x", x, x.Rows, m.inputs)
	o.Mat("y", y, x.Rows, m.outputs)
	if o.OK() && x.Rows > 0 {
		m.packed.Apply(m.l.viewMat(y), m.l.viewMat(x0), m.l.viewMat(x), ending)
	}
}

// FreezeCurves implements device.CurveFreezer, for tables of whole panels.
func (l *lane) FreezeCurves(table []float32, cols int) device.Curves {
	kernels := l.packedKernels()
	if kernels == nil || cols <= 0 || cols%packed.CurveColumns != 0 {
		return nil
	}
	return &frozenCurves{l, kernels.PackCurves(table, cols), cols}
}

type frozenCurves struct {
	l      *lane
	packed *packed.Curves
	cols   int
}

func (c *frozenCurves) Sum(y device.Mat, knots device.I32, shares device.Mat) {
	o := c.l.beginOp("Curves.Sum")
	o.Mat("shares", shares, shares.Rows, shares.Cols)
	o.Mat("y", y, shares.Rows, c.cols)
	device.CheckVec(o.Check, "knots", knots, shares.Rows*shares.Cols)
	if o.OK() && y.Rows > 0 && !c.packed.Sum(c.l.viewMat(y), device.View(c.l.dev, knots), c.l.viewMat(shares)) {
		o.checkStatus(C.CPU_BAD_INDEX)
	}
}
