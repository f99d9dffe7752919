//go:build cuda

package cuda

import (
	"errors"
	"unsafe"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cuda/blaslt"
	"github.com/ringleader-dev/ringleader/worker/device/cuda/internal/kernel"
)

// tile is the number of rows and columns of a product's tiles.
const tile = 64

// product is dst = alpha*op(a)*op(b) + beta*dst + bias, for validated matrices. A dst in bfloat16
// needs operands in bfloat16 and a beta of 0, and only such a dst may have a bias.
type product struct {
	dst, a, b      kernel.Matrix
	transA, transB bool
	alpha, beta    float32
	bias           device.Mat16
	wasted         int // operations on masked or padded elements: see device.Launch
}

func (p *product) inner() int {
	if p.transA {
		return p.a.Rows
	}
	return p.a.Cols
}

func (p *product) operations() (done, needed int) {
	done = 2 * p.dst.Rows * p.dst.Cols * p.inner()
	return done, done - p.wasted
}

// queueProduct queues a product of float32 matrices in the lane's precision.
func (o op) queueProduct(dst device.Mat, alpha float32, a device.Mat, transA bool, b device.Mat, transB bool, beta float32) {
	o.multiply(product{dst: kernel.Of(dst), a: kernel.Of(a), b: kernel.Of(b), transA: transA, transB: transB, alpha: alpha, beta: beta})
}

// multiply queues a product, with cuBLASLt if possible. It first rounds operands of float32 if the
// lane's precision is bfloat16.
func (o op) multiply(p product) {
	if !o.OK() || p.dst.Rows == 0 || p.dst.Cols == 0 {
		return
	}
	given := p
	o.fitInto(&o.l.product, func(s *scratch) {
		p.a, p.b, p.dst = o.takeOperand(s, given.a), o.takeOperand(s, given.b), o.takeResult(s, given.dst)
	})
	o.fillOperand(p.a, given.a)
	o.fillOperand(p.b, given.b)
	if p.dst != given.dst && p.beta != 0 {
		o.queueCopy(p.dst.Floats(), given.dst.Floats())
	}
	if !o.queueLibraryProduct(&p) {
		o.queueOwnProduct(&p)
	}
	if p.dst != given.dst {
		o.queueCopy(given.dst.Floats(), p.dst.Floats())
	}
}

// takeOperand returns m, or memory for its rounded copy if products need one.
func (o op) takeOperand(s *scratch, m kernel.Matrix) kernel.Matrix {
	if m.BFloat16 || !o.l.bf16 {
		return m
	}
	return s.takeMatrix(m.Rows, m.Cols, true)
}

// fillOperand writes the copy that takeOperand has returned for m, if it is one.
func (o op) fillOperand(operand, m kernel.Matrix) {
	if operand != m {
		o.queueRound(operand, m.Floats())
	}
}

func (o op) queueRound(dst kernel.Matrix, src device.Mat) {
	o.launch(groupGrid(dst.Rows*dst.Stride), kernel.RoundRows(dst, src, src.Rows, src.Cols))
}

// takeResult returns dst, or aligned memory in its place if cuBLASLt needs that. The stride is part
// of a product's shape, so it does not depend on the address of dst.
func (o op) takeResult(s *scratch, dst kernel.Matrix) kernel.Matrix {
	if o.l.dev.library == nil || dst.Stride%4 == 0 && dst.Addr%blaslt.ResultAlignment == 0 {
		return dst
	}
	return s.takeMatrix(dst.Rows, dst.Stride, false).Columns(0, dst.Cols)
}

// queueLibraryProduct returns false if cuBLASLt is missing or has no algorithm for the shape.
func (o op) queueLibraryProduct(p *product) bool {
	if o.l.dev.library == nil || p.inner() == 0 {
		return false
	}
	shape := blaslt.Shape{
		Rows: p.dst.Rows, Cols: p.dst.Cols, Inner: p.inner(), StrideA: p.a.Stride, StrideB: p.b.Stride, StrideC: p.dst.Stride,
		TransA: p.transA, TransB: p.transB, BFloat16: p.a.BFloat16, Rounded: p.dst.BFloat16, Bias: !p.bias.IsZero(),
	}
	class := shape.Class()
	use := o.l.dev.beginUse(code{shape: class, accumulates: p.beta != 0})
	defer o.l.dev.endUse(use)
	// The library refuses a class's algorithm for some shapes, such as that for sums of 1,024 terms
	// on 1,008. These get their own.
	if !o.queuePlanned(p, class, shape) && !o.queuePlanned(p, shape, shape) {
		if o.OK() {
			o.l.dev.declined.countProduct(shape)
		}
		return false
	}
	o.reportLaunch(p.withCounts(kernel.Call{Name: "cuBLASLt"}))
	return true
}

// queuePlanned queues a product of a shape with the algorithm for another one, unless there is none
// or the library refuses it.
func (o op) queuePlanned(p *product, planned, shape blaslt.Shape) bool {
	plan := o.planFor(planned)
	if plan == nil {
		return false
	}
	fits := true
	o.queueWork(func() error {
		err := p.runPlan(plan, shape, o.l)
		if planned != shape && errors.Is(err, blaslt.ErrUnfit) {
			fits, err = false, nil
		}
		return err
	})
	return fits
}

// runPlan needs a current context.
func (p *product) runPlan(plan *blaslt.Plan, shape blaslt.Shape, l *lane) error {
	err := plan.Resize(shape)
	if err == nil && !p.bias.IsZero() {
		err = plan.SetBias(p.bias.Data.Addr)
	}
	if err != nil {
		return err
	}
	return plan.Run(unsafe.Pointer(l.useStream().C()), p.dst.Addr, p.alpha, p.a.Addr, p.b.Addr, p.beta, l.workspace)
}

func (o op) queueOwnProduct(p *product) {
	rows, cols := p.dst.Rows, p.dst.Cols
	var c kernel.Call
	if p.a.BFloat16 {
		c = kernel.GemmBf16(p.dst, p.dst.BFloat16, p.a, p.transA, p.b, p.transB, p.bias, rows, cols, p.inner(), p.alpha, p.beta)
	} else {
		c = kernel.Gemm(p.dst.Floats(), p.a.Floats(), p.transA, p.b.Floats(), p.transB, rows, cols, p.inner(), p.alpha, p.beta)
	}
	o.launch(grid{ceilDiv(rows, tile), ceilDiv(cols, tile)}, p.withCounts(c))
}

// withCounts returns c with the bytes and operations of the product.
func (p *product) withCounts(c kernel.Call) kernel.Call {
	c.Read, c.Written = p.a.Bytes()+p.b.Bytes()+p.bias.Data.Bytes(), p.dst.Bytes()
	if p.beta != 0 {
		c.Read += c.Written
	}
	return c.WithOperations(p.operations())
}

// queueCopy copies a matrix with the kernel dropout, which changes nothing without a rate.
func (o op) queueCopy(dst, src device.Mat) {
	o.launch(elementGrid(dst), kernel.Dropout(dst, src, dst.Rows, dst.Cols, device.Dropout{}))
}
