//go:build cuda

package cuda

import (
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cuda/internal/kernel"
)

const (
	smallSide = 32 // SIDE of kernels/small.cu

	// A small linear map has at most mostSmallSize rows, inputs and outputs, and mostSmallWork
	// multiplications. Beyond these, the library's speed pays for the launches that round operands.
	mostSmallSize, mostSmallWork = 4096, 1 << 28
)

// isSmall tells whether kernels/small.cu computes the products of a linear map.
func (o op) isSmall(x, w device.Mat) bool {
	return o.l.bf16 && max(x.Rows, w.Rows, w.Cols) <= mostSmallSize && x.Rows*w.Rows*w.Cols <= mostSmallWork && w.Cols > 0
}

// smallProduct has the arguments of small_product. bias, factor and sums are optional.
type smallProduct struct {
	dst, a, b, factor    device.Mat
	transA, transB, adds bool
	bias, sums           device.F32
}

func (o op) queueSmall(p smallProduct) {
	inner := p.a.Cols
	if p.transA {
		inner = p.a.Rows
	}
	rows, cols := p.dst.Rows, p.dst.Cols
	c := kernel.SmallProduct(p.dst, p.adds, optional(p.sums), p.a, p.transA, p.b, p.transB, optional(p.bias), p.factor, rows, cols, inner)
	if !p.adds {
		c.Read -= kernel.Of(p.dst).Bytes()
	}
	done := 2 * roundUp(rows, smallSide) * roundUp(cols, smallSide) * roundUp(inner, 16)
	o.launch(grid{ceilDiv(rows, smallSide), ceilDiv(cols, smallSide)}, c.WithOperations(done, 2*rows*cols*inner))
}

// optional returns a vector that is a null pointer to kernels if it is empty.
func optional(v device.F32) device.F32 {
	if v.N == 0 {
		return device.F32{}
	}
	return v
}

// queueLinearMap queues y = x*w^T + bias. An empty bias adds nothing.
func (o op) queueLinearMap(y, x, w device.Mat, bias device.F32) {
	if o.isSmall(x, w) {
		o.queueSmall(smallProduct{dst: y, a: x, b: w, transB: true, bias: bias})
		return
	}
	o.queueProduct(y, 1, x, false, w, true, 0)
	if bias.N != 0 {
		o.launch(elementGrid(y), kernel.AddBias(y, y.Rows, y.Cols, bias))
	}
}
