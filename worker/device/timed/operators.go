package timed

import (
	"unsafe"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// Each operator calls the wrapped lane, is timed under its own name, and records the matrix
// products that it consists of.

func (l *lane) SetPrecision(p device.Precision) {
	l.timeOperator("SetPrecision", func() { l.to.SetPrecision(p) })
}

func (l *lane) Upload(dst uintptr, src unsafe.Pointer, bytes int) {
	l.timeOperator("Upload", func() { l.to.Upload(dst, src, bytes) })
}

func (l *lane) Download(dst unsafe.Pointer, src uintptr, bytes int) {
	l.timeOperator("Download", func() { l.to.Download(dst, src, bytes) })
}

func (l *lane) QueueUpload(dst uintptr, src unsafe.Pointer, bytes int) {
	l.timeOperator("Upload", func() { device.AsCopyQueuer(l.to).QueueUpload(dst, src, bytes) })
}

func (l *lane) QueueDownload(dst unsafe.Pointer, src uintptr, bytes int) {
	l.timeOperator("Download", func() { device.AsCopyQueuer(l.to).QueueDownload(dst, src, bytes) })
}

func (l *lane) Mark() (wait func()) { return device.AsCopyQueuer(l.to).Mark() }

func (l *lane) Zero(dst uintptr, bytes int) {
	l.timeOperator("Zero", func() { l.to.Zero(dst, bytes) })
}

func (l *lane) MatMul(dst device.Mat, alpha float32, a device.Mat, transA bool, b device.Mat, transB bool, beta float32) {
	l.recordProducts(func() []Product { return matMulProducts(dst, a, transA, transB) })
	l.timeOperator("MatMul", func() { l.to.MatMul(dst, alpha, a, transA, b, transB, beta) })
}

func (l *lane) Linear(y, x, w device.Mat, bias device.F32) {
	l.recordProducts(func() []Product { return linearProducts(x, w) })
	l.timeOperator("Linear", func() { l.to.Linear(y, x, w, bias) })
}

func (l *lane) LinearGELU(y, slope, x, w device.Mat, bias device.F32, drop device.Dropout) {
	l.recordProducts(func() []Product { return linearProducts(x, w) })
	l.timeOperator("LinearGELU", func() { l.to.LinearGELU(y, slope, x, w, bias, drop) })
}

func (l *lane) LinearAdd(y, residual, x, w device.Mat, bias device.F32, drop device.Dropout, norm device.Norm) {
	l.recordProducts(func() []Product { return linearProducts(x, w) })
	l.timeOperator("LinearAdd", func() { l.to.LinearAdd(y, residual, x, w, bias, drop, norm) })
}

func (l *lane) LinearBackward(dx, dw device.Mat, dbias device.F32, dy, x, w, slope device.Mat) {
	l.recordProducts(func() []Product { return linearBackwardProducts(dx, dw, dy, x) })
	l.timeOperator("LinearBackward", func() { l.to.LinearBackward(dx, dw, dbias, dy, x, w, slope) })
}

func (l *lane) Add(dst, a, b device.Mat) {
	l.timeOperator("Add", func() { l.to.Add(dst, a, b) })
}

func (l *lane) Multiply(dst, a, b, c device.Mat) {
	l.timeOperator("Multiply", func() { l.to.Multiply(dst, a, b, c) })
}

func (l *lane) LayerNorm(x device.Mat, norm device.Norm) {
	l.timeOperator("LayerNorm", func() { l.to.LayerNorm(x, norm) })
}

func (l *lane) LayerNormBackward(dx device.Mat, dgamma, dbeta device.F32, dy, x device.Mat, gamma, mean, rstd device.F32) {
	l.timeOperator("LayerNormBackward", func() { l.to.LayerNormBackward(dx, dgamma, dbeta, dy, x, gamma, mean, rstd) })
}

func (l *lane) L2Norm(y device.Mat, norm device.F32, x device.Mat) {
	l.timeOperator("L2Norm", func() { l.to.L2Norm(y, norm, x) })
}

func (l *lane) L2NormBackward(dx, dy, y device.Mat, norm device.F32) {
	l.timeOperator("L2NormBackward", func() { l.to.L2NormBackward(dx, dy, y, norm) })
}

func (l *lane) Dropout(y, x device.Mat, drop device.Dropout) {
	l.timeOperator("Dropout", func() { l.to.Dropout(y, x, drop) })
}

func (l *lane) Gather(dst, src device.Mat, index device.I32) {
	l.timeOperator("Gather", func() { l.to.Gather(dst, src, index) })
}

func (l *lane) GatherAdd(dst, src device.Mat, index device.I32) {
	l.timeOperator("GatherAdd", func() { l.to.GatherAdd(dst, src, index) })
}

func (l *lane) ScatterAdd(dst, src device.Mat, index device.I32) {
	l.timeOperator("ScatterAdd", func() { l.to.ScatterAdd(dst, src, index) })
}

func (l *lane) MaxRows(dst device.Mat, best device.I32, src device.Mat, seg device.Segments) {
	l.timeOperator("MaxRows", func() { l.to.MaxRows(dst, best, src, seg) })
}

func (l *lane) MaxRowsBackward(dsrc, dy device.Mat, best device.I32) {
	l.timeOperator("MaxRowsBackward", func() { l.to.MaxRowsBackward(dsrc, dy, best) })
}

func (l *lane) EncodeTime(dst device.Mat, times device.I64, periods device.F64, phases device.F32, logScale float32) {
	l.timeOperator("EncodeTime", func() { l.to.EncodeTime(dst, times, periods, phases, logScale) })
}

func (l *lane) EncodeTimeBackward(dphases device.F32, dy device.Mat, times device.I64, periods device.F64, phases device.F32) {
	l.timeOperator("EncodeTimeBackward", func() { l.to.EncodeTimeBackward(dphases, dy, times, periods, phases) })
}

func (l *lane) Attention(out, qkv device.Mat, lse device.F32, seg device.Segments, heads int) {
	l.recordProducts(func() []Product { return attentionProducts(qkv, seg, heads) })
	l.timeOperator("Attention", func() { l.to.Attention(out, qkv, lse, seg, heads) })
}

func (l *lane) AttentionBackward(dqkv, dout, out, qkv device.Mat, lse device.F32, seg device.Segments, heads int) {
	l.recordProducts(func() []Product { return attentionBackwardProducts(qkv, seg, heads) })
	l.timeOperator("AttentionBackward", func() { l.to.AttentionBackward(dqkv, dout, out, qkv, lse, seg, heads) })
}

func (l *lane) DenseAllAction(out device.F64, dUsers, dItems device.Mat, a *device.AllAction) {
	l.recordProducts(func() []Product { return lossProducts(dItems, a) })
	l.timeOperator("DenseAllAction", func() { l.to.DenseAllAction(out, dUsers, dItems, a) })
}

func (l *lane) CrossEntropy(out device.F64, d, logits, labels device.F32) {
	l.timeOperator("CrossEntropy", func() { l.to.CrossEntropy(out, d, logits, labels) })
}

func (l *lane) ToFixed(acc device.I64, x device.F32, limit float32, bad device.I64) {
	l.timeOperator("ToFixed", func() { l.to.ToFixed(acc, x, limit, bad) })
}

func (l *lane) FromFixed(x device.F32, acc device.I64, divisor float64) {
	l.timeOperator("FromFixed", func() { l.to.FromFixed(x, acc, divisor) })
}

func (l *lane) RaiseExponents(exponents device.I8, x device.F32) {
	l.timeOperator("RaiseExponents", func() { l.to.RaiseExponents(exponents, x) })
}

func (l *lane) ToBlocks16(acc device.I16, x device.F32, exponents device.I8, fraction int, bad device.I64) {
	l.timeOperator("ToBlocks16", func() { l.to.ToBlocks16(acc, x, exponents, fraction, bad) })
}

func (l *lane) ToBlocks32(acc device.I32, x device.F32, exponents device.I8, fraction int, bad device.I64) {
	l.timeOperator("ToBlocks32", func() { l.to.ToBlocks32(acc, x, exponents, fraction, bad) })
}

func (l *lane) FromBlocks16(x device.F32, acc device.I16, exponents device.I8, fraction int, divisor float64) {
	l.timeOperator("FromBlocks16", func() { l.to.FromBlocks16(x, acc, exponents, fraction, divisor) })
}

func (l *lane) FromBlocks32(x device.F32, acc device.I32, exponents device.I8, fraction int, divisor float64) {
	l.timeOperator("FromBlocks32", func() { l.to.FromBlocks32(x, acc, exponents, fraction, divisor) })
}

func (l *lane) SquaredNorm(x device.F32) (sum float64) {
	l.timeOperator("SquaredNorm", func() { sum = l.to.SquaredNorm(x) })
	return sum
}

func (l *lane) SumWords(sum device.I64, words uintptr, n, bytes int) {
	l.timeOperator("SumWords", func() { l.to.SumWords(sum, words, n, bytes) })
}

func (l *lane) AdamW(p, m, v, g device.F32, a device.AdamW, h device.Hashes) {
	l.timeOperator("AdamW", func() { l.to.AdamW(p, m, v, g, a, h) })
}

func (l *lane) Momentum(p, m, g device.F32, a device.Momentum, h device.Hashes) {
	l.timeOperator("Momentum", func() { l.to.Momentum(p, m, g, a, h) })
}

func (l *lane) Hash(x device.F32, first uint64) (sum uint64) {
	l.timeOperator("Hash", func() { sum = l.to.Hash(x, first) })
	return sum
}

func (l *lane) AddWords(dst, src uintptr, n, bytes int) {
	l.timeOperator("AddWords", func() { device.AddWords(l.to, dst, src, n, bytes) })
}

func (l *lane) ToWords(w device.Words, x device.F32, first bool, seen device.I8, bad device.I64) (done int) {
	if fused, ok := l.to.(device.Fused); ok {
		l.timeOperator("ToWords", func() { done = fused.ToWords(w, x, first, seen, bad) })
	}
	return done
}

func (l *lane) FromWords(x device.F32, w device.Words, divisor float64) (total int64, squares float64, done bool) {
	if fused, ok := l.to.(device.Fused); ok {
		l.timeOperator("FromWords", func() { total, squares, done = fused.FromWords(x, w, divisor) })
	}
	return total, squares, done
}
