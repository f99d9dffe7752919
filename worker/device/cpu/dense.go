package cpu

// #include "kernels.h"
import "C"

import (
	"math"

	"github.com/ringleader-dev/ringleader/worker/device"
)

func cBool(b bool) C.int {
	if b {
		return 1
	}
	return 0
}

// MatMul computes a matrix product.
func (l *lane) MatMul(dst device.Mat, alpha float32, a device.Mat, transA bool, b device.Mat, transB bool, beta float32) {
	o := l.beginOp("MatMul")
	o.Check.MatMul(dst, a, transA, b, transB)
	if o.OK() {
		o.checkStatus(C.cpu_matmul(l.c, matArg(dst), C.float(alpha), matArg(a), cBool(transA), matArg(b), cBool(transB), C.float(beta)))
	}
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
	if o.OK() {
		o.checkStatus(C.cpu_linear(l.c, matArg(y), matArg(x), matArg(w), optionalAddr(bias)))
	}
}

// LinearGELU computes y = dropout(GELU(x*w^T + bias)). If slope is set, it receives the derivative
// that the backward pass needs.
func (l *lane) LinearGELU(y, slope, x, w device.Mat, bias device.F32, drop device.Dropout) {
	o := l.beginOp("LinearGELU")
	o.Linear(y, x, w, bias)
	o.OptionalMat("slope", slope, y.Rows, y.Cols)
	o.Dropout(drop)
	if o.OK() {
		o.checkStatus(C.cpu_linear_gelu(l.c, matArg(y), matArg(slope), matArg(x), matArg(w), addrOf(bias), dropoutArgs(drop)))
	}
}

// LinearAdd computes y = residual + dropout(x*w^T + bias). If norm is set, it receives the
// normalised y.
func (l *lane) LinearAdd(y, residual, x, w device.Mat, bias device.F32, drop device.Dropout, norm device.Norm) {
	o := l.beginOp("LinearAdd")
	o.Linear(y, x, w, bias)
	o.Mat("residual", residual, y.Rows, y.Cols)
	o.Dropout(drop)
	if !norm.Y.IsZero() {
		o.Norm(y, norm)
	}
	if o.OK() {
		o.checkStatus(C.cpu_linear_add(l.c, matArg(y), matArg(residual), matArg(x), matArg(w), addrOf(bias), dropoutArgs(drop), normArgs(norm)))
	}
}

// LinearBackward skips dx, dw and slope if they are zero, and dbias if it is empty.
func (l *lane) LinearBackward(dx, dw device.Mat, dbias device.F32, dy, x, w, slope device.Mat) {
	o := l.beginOp("LinearBackward")
	o.Check.LinearBackward(dx, dw, dbias, dy, x, w, slope)
	if o.OK() {
		o.checkStatus(C.cpu_linear_backward(l.c, matArg(dx), matArg(dw), optionalAddr(dbias), matArg(dy), matArg(x), matArg(w), matArg(slope)))
	}
}

// Add adds two matrices.
func (l *lane) Add(dst, a, b device.Mat) {
	o := l.beginOp("Add")
	o.Mat("dst", dst, dst.Rows, dst.Cols)
	o.Mat("a", a, dst.Rows, dst.Cols)
	o.Mat("b", b, dst.Rows, dst.Cols)
	if o.OK() {
		o.checkStatus(C.cpu_add(l.c, matArg(dst), matArg(a), matArg(b)))
	}
}

// Multiply computes dst = a*b + c, element by element.
func (l *lane) Multiply(dst, a, b, c device.Mat) {
	o := l.beginOp("Multiply")
	o.Multiply(dst, a, b, c)
	if o.OK() {
		o.checkStatus(C.cpu_multiply(l.c, matArg(dst), matArg(a), matArg(b), matArg(c)))
	}
}

// LayerNorm normalises rows.
func (l *lane) LayerNorm(x device.Mat, norm device.Norm) {
	o := l.beginOp("LayerNorm")
	o.Mat("x", x, x.Rows, x.Cols)
	o.Norm(x, norm)
	if o.OK() {
		o.checkStatus(C.cpu_layer_norm(l.c, matArg(x), normArgs(norm)))
	}
}

func normArgs(n device.Norm) C.cpu_norm {
	return C.cpu_norm{y: matArg(n.Y), gamma: addrOf(n.Gamma), beta: addrOf(n.Beta), mean: addrOf(n.Mean), rstd: addrOf(n.RStd)}
}

// LayerNormBackward adds to dx, dgamma and dbeta.
func (l *lane) LayerNormBackward(dx device.Mat, dgamma, dbeta device.F32, dy, x device.Mat, gamma, mean, rstd device.F32) {
	o := l.beginOp("LayerNormBackward")
	o.NormBackward(dx, dgamma, dbeta, dy, x, gamma, mean, rstd)
	if o.OK() {
		o.checkStatus(C.cpu_layer_norm_backward(l.c, matArg(dx), addrOf(dgamma), addrOf(dbeta), matArg(dy), matArg(x), addrOf(gamma), addrOf(mean), addrOf(rstd)))
	}
}

// L2Norm scales rows to length 1.
func (l *lane) L2Norm(y device.Mat, norm device.F32, x device.Mat) {
	o := l.beginOp("L2Norm")
	o.Mat("x", x, x.Rows, x.Cols)
	o.Mat("y", y, x.Rows, x.Cols)
	device.CheckVec(o.Check, "norm", norm, x.Rows)
	if o.OK() {
		o.checkStatus(C.cpu_l2_norm(l.c, matArg(y), addrOf(norm), matArg(x)))
	}
}

// L2NormBackward reads the output of L2Norm.
func (l *lane) L2NormBackward(dx, dy, y device.Mat, norm device.F32) {
	o := l.beginOp("L2NormBackward")
	o.Mat("y", y, y.Rows, y.Cols)
	o.Mat("dy", dy, y.Rows, y.Cols)
	o.Mat("dx", dx, y.Rows, y.Cols)
	device.CheckVec(o.Check, "norm", norm, y.Rows)
	if o.OK() {
		o.checkStatus(C.cpu_l2_norm_backward(l.c, matArg(dx), matArg(dy), matArg(y), addrOf(norm)))
	}
}

// Dropout applies a dropout mask.
func (l *lane) Dropout(y, x device.Mat, drop device.Dropout) {
	o := l.beginOp("Dropout")
	o.Mat("y", y, y.Rows, y.Cols)
	o.Mat("x", x, y.Rows, y.Cols)
	o.Dropout(drop)
	if o.OK() {
		o.checkStatus(C.cpu_dropout(l.c, matArg(y), matArg(x), dropoutArgs(drop)))
	}
}

func dropoutArgs(d device.Dropout) C.cpu_dropout_mask {
	// The random number is an integer, so "at least rate*2^24" is equivalent to "at least its
	// ceiling".
	return C.cpu_dropout_mask{key: C.uint64_t(d.Key), threshold: C.uint32_t(math.Ceil(float64(d.Rate) * (1 << 24))), keep: C.float(1 - d.Rate)}
}
