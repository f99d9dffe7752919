package timed

import "github.com/ringleader-dev/ringleader/worker/device"

// narrow forwards and records the operators on bfloat16.
type narrow struct {
	l  *lane
	to device.Narrow
}

// Narrow implements device.NarrowLane.
func (l *lane) Narrow() device.Narrow {
	if to := device.AsNarrow(l.to); to != nil {
		return narrow{l, to}
	}
	return nil
}

// shapeOf returns what the lists of products need to know of m.
func shapeOf(m device.Mat16) device.Mat {
	return device.Mat{Data: device.F32{Addr: m.Data.Addr}, Rows: m.Rows, Cols: m.Cols}
}

func (n narrow) Fits(width, heads int) bool { return n.to.Fits(width, heads) }

func (n narrow) Round(dst device.Mat16, src device.Mat) {
	n.l.timeOperator("Narrow.Round", func() { n.to.Round(dst, src) })
}

func (n narrow) Widen(dst device.Mat, src device.Mat16) {
	n.l.timeOperator("Narrow.Widen", func() { n.to.Widen(dst, src) })
}

func (n narrow) Linear(y, x, w, bias device.Mat16) {
	n.l.recordProducts(func() []Product { return linearProducts(shapeOf(x), shapeOf(w)) })
	n.l.timeOperator("Narrow.Linear", func() { n.to.Linear(y, x, w, bias) })
}

func (n narrow) LinearBackward(dx device.Mat16, dw device.Mat, dy, x, w device.Mat16) {
	n.l.recordProducts(func() []Product { return linearBackwardProducts(shapeOf(dx), dw, shapeOf(dy), shapeOf(x)) })
	n.l.timeOperator("Narrow.LinearBackward", func() { n.to.LinearBackward(dx, dw, dy, x, w) })
}

func (n narrow) LinearGELU(y, slope, x, w, bias device.Mat16, drop device.Dropout) {
	n.l.recordProducts(func() []Product { return linearProducts(shapeOf(x), shapeOf(w)) })
	n.l.timeOperator("Narrow.LinearGELU", func() { n.to.LinearGELU(y, slope, x, w, bias, drop) })
}

func (n narrow) LinearGELUBackward(dx device.Mat16, dbias device.F32, dw device.Mat, dy, x, w, slope device.Mat16) {
	n.l.recordProducts(func() []Product { return linearBackwardProducts(shapeOf(dx), dw, shapeOf(dy), shapeOf(x)) })
	n.l.timeOperator("Narrow.LinearGELUBackward", func() { n.to.LinearGELUBackward(dx, dbias, dw, dy, x, w, slope) })
}

func (n narrow) BiasBackward(dbias device.F32, dy device.Mat16) {
	n.l.timeOperator("Narrow.BiasBackward", func() { n.to.BiasBackward(dbias, dy) })
}

func (n narrow) LayerNorm(x device.Mat, norm device.Norm16) {
	n.l.timeOperator("Narrow.LayerNorm", func() { n.to.LayerNorm(x, norm) })
}

func (n narrow) AddNorm(y, residual device.Mat, branch device.Mat16, drop device.Dropout, norm device.Norm16) {
	n.l.timeOperator("Narrow.AddNorm", func() { n.to.AddNorm(y, residual, branch, drop, norm) })
}

func (n narrow) LayerNormBackward(
	dx device.Mat, dgamma, dbeta device.F32, dy device.Mat16, x device.Mat, norm device.Norm16, branch device.BranchGradient,
) {
	n.l.timeOperator("Narrow.LayerNormBackward", func() { n.to.LayerNormBackward(dx, dgamma, dbeta, dy, x, norm, branch) })
}

func (n narrow) Attention(out, qkv device.Mat16, lse device.F32, seg device.Segments, heads int) {
	n.l.recordProducts(func() []Product { return attentionProducts(shapeOf(qkv), seg, heads) })
	n.l.timeOperator("Narrow.Attention", func() { n.to.Attention(out, qkv, lse, seg, heads) })
}

func (n narrow) AttentionBackward(dqkv, dout, out, qkv device.Mat16, lse device.F32, seg device.Segments, heads int) {
	n.l.recordProducts(func() []Product { return attentionBackwardProducts(shapeOf(qkv), seg, heads) })
	n.l.timeOperator("Narrow.AttentionBackward", func() { n.to.AttentionBackward(dqkv, dout, out, qkv, lse, seg, heads) })
}
