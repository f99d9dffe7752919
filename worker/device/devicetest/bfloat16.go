package devicetest

import (
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// bfloat16Tolerance is the tolerance for products of operands with 8 significant bits. Each
// rounding has an error of 2^-9, which sums of a hundred terms and the slope of GELU amplify. This
// tolerance detects wrong operands. testBFloat16Rounding checks the rounding itself.
const bfloat16Tolerance = 0.1

// testBFloat16 checks that all operators with products compute the same in bfloat16 except for
// rounding, and that the precision changes the result.
func testBFloat16(e *env) {
	e.lane.SetPrecision(device.BFloat16)
	e.loose = bfloat16Tolerance
	for _, s := range scenarios() {
		switch s.name {
		case "Linear", "LinearLarge", "LinearGELU", "LinearAdd", "LinearSlope", "Attention", "AttentionLong", "DenseAllAction", "DenseAllActionLarge", "DenseAllActionMasked", "DenseAllActionEmpty":
			s.run(e)
		}
	}
	a := e.newMat(e.normalGrid(8, 64), 0)
	half, whole := e.newMat(nanGrid(8, 8), 0), e.newMat(nanGrid(8, 8), 0)
	e.lane.MatMul(half, 1, a, false, a, true, 0)
	e.lane.SetPrecision(device.Float32)
	e.loose = 0
	e.lane.MatMul(whole, 1, a, false, a, true, 0)
	x, y := e.readMat(half), e.readMat(whole)
	for i := range x {
		if x[i] != y[i] {
			return
		}
	}
	e.Error("products in bfloat16 equal those in float32")
}

// roundToBFloat16 returns the nearest bfloat16, ties to even.
func roundToBFloat16(x float32) float32 {
	b := math.Float32bits(x)
	return math.Float32frombits((b + 0x7FFF + b>>16&1) &^ 0xFFFF)
}

// testBFloat16Rounding checks that a product in bfloat16 equals the product of the rounded operands
// with the accuracy of float32.
func testBFloat16Rounding(e *env) {
	e.lane.SetPrecision(device.BFloat16)
	defer e.lane.SetPrecision(device.Float32)
	// A product with 1 reveals the rounding: both sides of ties, for even and odd numbers, and
	// numbers that round to infinity.
	edge := []float32{1, -1, 1.00390625, 1.01171875, 1.0039063, 1.0039062, -1.01171875, 3.0e-39, 0, 3.3895e38, math.MaxFloat32}
	one, x, y := e.newMat(grid{1, 1, []float32{1}}, 0), e.newMat(grid{1, len(edge), edge}, 0), e.newMat(nanGrid(1, len(edge)), 0)
	e.lane.MatMul(y, 1, one, false, x, false, 0)
	got := e.readMat(y)
	for i, v := range edge {
		if want := roundToBFloat16(v); got[i] != want && math.Abs(float64(v)) > 1e-37 {
			// processors may flush smaller numbers to 0
			e.Errorf("1 * %v is %v: want %v", v, got[i], want)
		}
	}
	for trans := range 4 {
		for _, s := range [][3]int{{5, 7, 3}, {33, 17, 65}, {1, 64, 5}, {130, 40, 71}} {
			e.checkBFloat16MatMul(s[0], s[1], s[2], trans&1 != 0, trans&2 != 0)
		}
	}
}

func (e *env) checkBFloat16MatMul(m, n, k int, transA, transB bool) {
	a, b, c := e.normalGrid(m, k), e.normalGrid(k, n), e.normalGrid(m, n)
	if transA {
		a.rows, a.cols = a.cols, a.rows
	}
	if transB {
		b.rows, b.cols = b.cols, b.rows
	}
	dst := e.newMat(c, 3)
	e.lane.MatMul(dst, -0.5, e.newMat(a, 1), transA, e.newMat(b, 2), transB, 2)
	e.wantNear(fmt.Sprintf("%dx%dx%d transA %v transB %v", m, n, k, transA, transB), e.readMat(dst), func() []float64 {
		p := productOf(roundAllToBFloat16(a.v), transA, roundAllToBFloat16(b.v), transB, m, n, k)
		for i := range p {
			p[i] = -0.5*p[i] + 2*float64(c.v[i])
		}
		return p
	})
}

func roundAllToBFloat16(x []float32) []float64 {
	y := make([]float64, len(x))
	for i, v := range x {
		y[i] = float64(roundToBFloat16(v))
	}
	return y
}
