//go:build cuda

package cuda

import (
	"math/bits"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cuda/internal/kernel"
)

// elementGrid returns the grid of kernels/elements.cuh for a matrix.
func elementGrid(m device.Mat) grid {
	const threads, threadRows = 256, 4
	columns := min(1<<bits.Len(uint(max(m.Cols, 1)-1)), threads) // of a block
	return grid{ceilDiv(m.Rows, threads/columns*threadRows), ceilDiv(m.Cols, threads)}
}

// rowElementGrid returns the grid of kernels in which a block has 256 columns of one row.
func rowElementGrid(m device.Mat) grid { return grid{m.Rows, ceilDiv(m.Cols, 256)} }

// MatMul computes a matrix product.
func (l *lane) MatMul(dst device.Mat, alpha float32, a device.Mat, transA bool, b device.Mat, transB bool, beta float32) {
	o := l.beginOp("MatMul")
	o.Check.MatMul(dst, a, transA, b, transB)
	o.queueProduct(dst, alpha, a, transA, b, transB, beta)
}

// Linear multiplies by a transposed weight and adds the bias.
func (l *lane) Linear(y, x, w device.Mat, bias device.F32) {
	o := l.beginOp("Linear")
	o.Mat("x", x, x.Rows, x.Cols)
	o.Mat("w", w, w.Rows, x.Cols)
	o.Mat("y", y, x.Rows, w.Rows)
	if bias.N != 0 {
		device.CheckVec(o.Check, "bias", bias, w.Rows)
	}
	o.queueLinearMap(y, x, w, bias)
}

// LinearGELU also computes the slope, if it is wanted.
func (l *lane) LinearGELU(y, slope, x, w device.Mat, bias device.F32, drop device.Dropout) {
	o := l.beginOp("LinearGELU")
	o.Linear(y, x, w, bias)
	o.OptionalMat("slope", slope, y.Rows, y.Cols)
	o.Dropout(drop)
	o.queueLinearMap(y, x, w, device.F32{})
	o.launch(elementGrid(y), kernel.Gelu(y, slope, y.Rows, y.Cols, bias, drop))
}

// LinearAdd also normalises the sum, if that is wanted.
func (l *lane) LinearAdd(y, residual, x, w device.Mat, bias device.F32, drop device.Dropout, norm device.Norm) {
	o := l.beginOp("LinearAdd")
	o.Linear(y, x, w, bias)
	o.Mat("residual", residual, y.Rows, y.Cols)
	o.Dropout(drop)
	if !norm.Y.IsZero() {
		o.Norm(y, norm)
	}
	o.queueLinearMap(y, x, w, device.F32{})
	o.launch(elementGrid(y), kernel.AddResidual(y, residual, y.Rows, y.Cols, bias, drop))
	if !norm.Y.IsZero() {
		o.queueLayerNorm(y, norm)
	}
}

// LinearBackward skips dx, dw and slope if they are zero, and dbias if it is empty.
func (l *lane) LinearBackward(dx, dw device.Mat, dbias device.F32, dy, x, w, slope device.Mat) {
	o := l.beginOp("LinearBackward")
	o.Check.LinearBackward(dx, dw, dbias, dy, x, w, slope)
	if o.isSmall(x, w) && !dw.IsZero() {
		o.queueSmall(smallProduct{dst: dw, adds: true, a: dy, transA: true, b: x, sums: dbias})
		if !dx.IsZero() {
			o.queueSmall(smallProduct{dst: dx, a: dy, b: w, factor: slope})
		}
		return
	}
	var parts device.F64
	var gradient kernel.Matrix // for both products
	o.fitScratch(func(s *scratch) { parts, gradient = takeColumnParts(s, dy), o.takeOperand(s, kernel.Of(dy)) })
	if dbias.N != 0 {
		o.launch(columnGrid(dy), kernel.ColumnSums(parts, dy, dy.Rows, dy.Cols))
		o.queueAddParts(dbias, parts)
	}
	o.fillOperand(gradient, kernel.Of(dy))
	if !dw.IsZero() {
		o.multiply(product{dst: kernel.Of(dw), a: gradient, transA: true, b: kernel.Of(x), alpha: 1, beta: 1})
	}
	if dx.IsZero() {
		return
	}
	o.multiply(product{dst: kernel.Of(dx), a: gradient, b: kernel.Of(w), alpha: 1})
	if !slope.IsZero() {
		o.launch(elementGrid(dx), kernel.Multiply(dx, dx, slope, device.Mat{}, dx.Rows, dx.Cols))
	}
}

// partRows is the number of rows that a block of a sum over rows adds. The parts are added in order
// by another kernel.
const partRows = 256

// columnGrid returns the grid of kernels that sum columns.
func columnGrid(m device.Mat) grid { return grid{ceilDiv(m.Cols, 32), ceilDiv(m.Rows, partRows)} }

// takeColumnParts returns scratch memory for the parts of the sums of m's columns.
func takeColumnParts(s *scratch, m device.Mat) device.F64 {
	return take[float64](s, m.Cols*ceilDiv(m.Rows, partRows))
}

// queueAddParts adds the parts of columns' sums to a vector.
func (o op) queueAddParts(to device.F32, parts device.F64) {
	o.launch(vectorGrid(to.N), kernel.AddParts(to, parts, parts.N/max(to.N, 1), to.N))
}

// Add adds two matrices.
func (l *lane) Add(dst, a, b device.Mat) {
	o := l.beginOp("Add")
	o.Mat("dst", dst, dst.Rows, dst.Cols)
	o.Mat("a", a, dst.Rows, dst.Cols)
	o.Mat("b", b, dst.Rows, dst.Cols)
	o.launch(elementGrid(dst), kernel.Add(dst, a, b, dst.Rows, dst.Cols))
}

// Multiply computes dst = a*b + c, element by element.
func (l *lane) Multiply(dst, a, b, c device.Mat) {
	o := l.beginOp("Multiply")
	o.Check.Multiply(dst, a, b, c)
	o.launch(elementGrid(dst), kernel.Multiply(dst, a, b, c, dst.Rows, dst.Cols))
}

// Dropout applies a dropout mask.
func (l *lane) Dropout(y, x device.Mat, drop device.Dropout) {
	o := l.beginOp("Dropout")
	o.Mat("y", y, y.Rows, y.Cols)
	o.Mat("x", x, y.Rows, y.Cols)
	o.Dropout(drop)
	o.launch(elementGrid(y), kernel.Dropout(y, x, y.Rows, y.Cols, drop))
}

// rowGrid returns the grid of kernels in which each warp computes one row, with 4 warps per block.
func rowGrid(rows int) grid { return grid{ceilDiv(rows, 4), 1} }

func (o op) queueLayerNorm(x device.Mat, n device.Norm) {
	o.launch(rowGrid(x.Rows), kernel.LayerNorm(n.Y, x, x.Rows, x.Cols, n.Gamma, n.Beta, n.Mean, n.RStd))
}

// LayerNorm normalises rows.
func (l *lane) LayerNorm(x device.Mat, norm device.Norm) {
	o := l.beginOp("LayerNorm")
	o.Mat("x", x, x.Rows, x.Cols)
	o.Norm(x, norm)
	o.queueLayerNorm(x, norm)
}

// LayerNormBackward adds to dx, dgamma and dbeta.
func (l *lane) LayerNormBackward(dx device.Mat, dgamma, dbeta device.F32, dy, x device.Mat, gamma, mean, rstd device.F32) {
	o := l.beginOp("LayerNormBackward")
	o.NormBackward(dx, dgamma, dbeta, dy, x, gamma, mean, rstd)
	var gammaParts, betaParts device.F64
	o.fitScratch(func(s *scratch) { gammaParts, betaParts = takeColumnParts(s, x), takeColumnParts(s, x) })
	o.launch(columnGrid(x), kernel.LayerNormWeights(gammaParts, betaParts, dy, x, x.Rows, x.Cols, mean, rstd))
	o.queueAddParts(dgamma, gammaParts)
	o.queueAddParts(dbeta, betaParts)
	o.launch(rowGrid(x.Rows), kernel.LayerNormBackward(dx, dy, x, x.Rows, x.Cols, gamma, mean, rstd))
}

// L2Norm scales rows to length 1.
func (l *lane) L2Norm(y device.Mat, norm device.F32, x device.Mat) {
	o := l.beginOp("L2Norm")
	o.Mat("x", x, x.Rows, x.Cols)
	o.Mat("y", y, x.Rows, x.Cols)
	device.CheckVec(o.Check, "norm", norm, x.Rows)
	o.launch(rowGrid(x.Rows), kernel.L2Norm(y, norm, x, x.Rows, x.Cols))
}

// L2NormBackward reads the output of L2Norm.
func (l *lane) L2NormBackward(dx, dy, y device.Mat, norm device.F32) {
	o := l.beginOp("L2NormBackward")
	o.Mat("y", y, y.Rows, y.Cols)
	o.Mat("dy", dy, y.Rows, y.Cols)
	o.Mat("dx", dx, y.Rows, y.Cols)
	device.CheckVec(o.Check, "norm", norm, y.Rows)
	o.launch(rowGrid(y.Rows), kernel.L2NormBackward(dx, dy, y, norm, y.Rows, y.Cols))
}
