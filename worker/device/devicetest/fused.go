package devicetest

import (
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// The tests of fused operators compare them with their parts, computed in float64.

// fusedShapes lists rows, inputs, outputs and gap.
var fusedShapes = [][4]int{
	{0, 3, 4, 0}, {1, 1, 1, 0}, {6, 5, 7, 0}, {9, 4, 11, 5},
	// larger than a block of rows, and large enough that weights are copied before use
	{100, 7, 33, 0}, {200, 128, 20, 3},
	// wider than a block of columns
	{2, 8, publishedWidth, 0}, {2, publishedWidth, 8, 0},
}

var fusedDrops = []device.Dropout{{}, {Key: 77, Rate: .25}}

// linearOf returns x*w^T + bias.
func linearOf(x, w grid, bias []float32) []float64 {
	y := productOf(toFloat64(x.v), false, toFloat64(w.v), true, x.rows, w.rows, x.cols)
	for i := range y {
		y[i] += float64(bias[i%w.rows])
	}
	return y
}

// afterDrop returns x with the dropout mask applied.
func afterDrop(x []float64, d device.Dropout) []float64 {
	y := make([]float64, len(x))
	for i, v := range x {
		if isKept(d, i) {
			y[i] = v / float64(1-d.Rate)
		}
	}
	return y
}

func mapEach(x []float64, f func(x float64) float64) []float64 {
	y := make([]float64, len(x))
	for i, v := range x {
		y[i] = f(v)
	}
	return y
}

func geluOf(x float64) float64 { return 0.5 * x * math.Erfc(-x/math.Sqrt2) }

func geluSlopeOf(x float64) float64 {
	return 0.5*math.Erfc(-x/math.Sqrt2) + x*math.Exp(-x*x/2)/math.Sqrt(2*math.Pi)
}

func testLinearGELU(e *env) {
	for _, s := range fusedShapes {
		for _, d := range fusedDrops {
			e.checkLinearGELU(fmt.Sprint(s, d, ": "), e.normalGrid(s[0], s[1]), e.normalGrid(s[2], s[1]), e.normalFloats(s[2], 1), d, s[3])
		}
	}
}

// testGELURange tests values over the whole range one at a time, because an error relative to the
// largest value of a buffer would hide errors of small values.
func testGELURange(e *env) {
	for v := float32(-9); v <= 9; v += 0.37 {
		one := func(x float32) grid { return grid{1, 1, []float32{x}} }
		e.checkLinearGELU(fmt.Sprint(v, ": "), one(1), one(v), []float32{0}, device.Dropout{}, 0)
	}
}

func (e *env) checkLinearGELU(name string, x, w grid, bias []float32, d device.Dropout, gap int) {
	xm, wm, bb := e.newMat(x, gap), e.newMat(w, gap), newBuf(e, bias)
	y, slope := e.newMat(nanGrid(x.rows, w.rows), gap), e.newMat(nanGrid(x.rows, w.rows), 2*gap)
	e.lane.LinearGELU(y, slope, xm, wm, bb, d)
	got := e.readMat(y)
	e.wantNear(name+"y", got, func() []float64 { return afterDrop(mapEach(linearOf(x, w, bias), geluOf), d) })
	e.wantNear(name+"slope", e.readMat(slope), func() []float64 { return afterDrop(mapEach(linearOf(x, w, bias), geluSlopeOf), d) })
	e.lane.LinearGELU(y, device.Mat{}, xm, wm, bb, d)
	wantSame(e, name+"y without slope", e.readMat(y), got)
}

func testLinearAdd(e *env) {
	for _, s := range fusedShapes {
		for _, d := range fusedDrops {
			for _, normed := range []bool{false, true} {
				e.checkLinearAdd(s[0], s[1], s[2], s[3], d, normed)
			}
		}
	}
}

func (e *env) checkLinearAdd(rows, in, out, gap int, d device.Dropout, normed bool) {
	name := fmt.Sprintf("%d rows, %d to %d, gap %d, drop %v, normed %v: ", rows, in, out, gap, d, normed)
	x, w, bias, residual := e.normalGrid(rows, in), e.normalGrid(out, in), e.normalFloats(out, 1), e.normalGrid(rows, out)
	gamma, beta := e.normalFloats(out, 1), e.normalFloats(out, 1)
	y := e.newMat(nanGrid(rows, out), gap)
	var norm device.Norm
	if normed {
		norm = device.Norm{Y: e.newMat(nanGrid(rows, out), 2*gap), Gamma: newBuf(e, gamma), Beta: newBuf(e, beta), Mean: newBuf(e, nanGrid(1, rows).v), RStd: newBuf(e, nanGrid(1, rows).v)}
	}
	e.lane.LinearAdd(y, e.newMat(residual, gap), e.newMat(x, gap), e.newMat(w, gap), newBuf(e, bias), d, norm)
	sum := e.readMat(y)
	e.wantNear(name+"y", sum, func() []float64 { return addVectors(toFloat64(residual.v), afterDrop(linearOf(x, w, bias), d)) })
	if !normed {
		return
	}
	// The fused normalisation must equal LayerNorm of the sum, bit for bit.
	again := norm
	again.Y, again.Mean, again.RStd = e.newMat(nanGrid(rows, out), gap), newBuf(e, nanGrid(1, rows).v), newBuf(e, nanGrid(1, rows).v)
	e.lane.LayerNorm(y, again)
	wantSame(e, name+"norm", e.readMat(norm.Y), e.readMat(again.Y))
	wantSame(e, name+"mean", readBuf(e, norm.Mean), readBuf(e, again.Mean))
	wantSame(e, name+"rstd", readBuf(e, norm.RStd), readBuf(e, again.RStd))
}

// testLinearSlope checks that the slope only multiplies dx.
func testLinearSlope(e *env) {
	for _, s := range fusedShapes {
		rows, in, out, gap := s[0], s[1], s[2], s[3]
		dy, w, slope, x := e.newMat(e.normalGrid(rows, out), gap), e.newMat(e.normalGrid(out, in), gap), e.normalGrid(rows, in), e.newMat(e.normalGrid(rows, in), gap)
		plain, dx := e.newMat(nanGrid(rows, in), gap), e.newMat(nanGrid(rows, in), 2*gap)
		e.lane.LinearBackward(plain, device.Mat{}, device.F32{}, dy, x, w, device.Mat{})
		e.lane.LinearBackward(dx, device.Mat{}, device.F32{}, dy, x, w, e.newMat(slope, gap))
		want := e.readMat(plain)
		for i := range want {
			want[i] *= slope.v[i]
		}
		wantSame(e, fmt.Sprint(s, ": dx"), e.readMat(dx), want)
	}
}
