package device

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/allreduce/exact"
)

// Check validates the arguments of one call of an operator before the operator computes anything.
// It finds every error that shapes reveal. All backends use Check, so that the same misuse gives
// the same error on every device.
type Check struct {
	Operator, Device string
	First            *error // the lane's first error, which Fail sets and no method resets
}

// OK reports whether neither this call nor an earlier one has failed.
func (c Check) OK() bool { return *c.First == nil }

// Fail records an error unless the lane already has one.
func (c Check) Fail(format string, args ...any) {
	if *c.First == nil {
		*c.First = fmt.Errorf("run "+c.Operator+" on "+c.Device+": "+format, args...)
	}
}

// Want records an error if the condition is false.
func (c Check) Want(ok bool, format string, args ...any) {
	if !ok {
		c.Fail(format, args...)
	}
}

// Mat checks that m is a rows x cols matrix within its buffer.
func (c Check) Mat(name string, m Mat, rows, cols int) {
	switch {
	case rows < 0 || cols < 0 || m.Rows != rows || m.Cols != cols:
		c.Fail("%s is %d x %d: want %d x %d", name, m.Rows, m.Cols, rows, cols)
	case rows == 0 || cols == 0:
	case m.Data.Addr == 0:
		c.Fail("%s has no memory: want %d x %d", name, rows, cols)
	case m.Stride < cols:
		c.Fail("%s has stride %d: want at least its %d columns", name, m.Stride, cols)
	case m.Data.N < cols || rows-1 > (m.Data.N-cols)/m.Stride:
		c.Fail("%s of %d x %d, stride %d, has a buffer of %d elements only", name, rows, cols, m.Stride, m.Data.N)
	}
}

// OptionalMat checks m like Mat, but accepts the zero Mat, which means "not wanted".
func (c Check) OptionalMat(name string, m Mat, rows, cols int) {
	if !m.IsZero() {
		c.Mat(name, m, rows, cols)
	}
}

// CheckVec checks that b has exactly n elements.
func CheckVec[T Number](c Check, name string, b Buf[T], n int) {
	switch {
	case n < 0 || b.N != n:
		c.Fail("%s has %d elements: want %d", name, b.N, n)
	case n > 0 && b.Addr == 0:
		c.Fail("%s has no memory: want %d elements", name, n)
	}
}

// CheckRoom checks that b has at least n elements.
func CheckRoom[T Number](c Check, name string, b Buf[T], n int) {
	if b.N < n || b.Addr == 0 {
		c.Fail("%s has %d elements: want %d", name, b.N, n)
	}
}

// MatMul checks the operands of a matrix product.
func (c Check) MatMul(dst, a Mat, transA bool, b Mat, transB bool) {
	inner, brows, bcols := a.Cols, a.Cols, dst.Cols
	if transA {
		inner, brows = a.Rows, a.Rows
		c.Mat("a", a, inner, dst.Rows)
	} else {
		c.Mat("a", a, dst.Rows, inner)
	}
	if transB {
		brows, bcols = bcols, brows
	}
	c.Mat("b", b, brows, bcols)
	c.Mat("dst", dst, dst.Rows, dst.Cols)
}

// Multiply checks the operands of an elementwise product. c is optional.
func (c Check) Multiply(dst, a, b, sum Mat) {
	c.Mat("dst", dst, dst.Rows, dst.Cols)
	c.Mat("a", a, dst.Rows, dst.Cols)
	c.Mat("b", b, dst.Rows, dst.Cols)
	c.OptionalMat("c", sum, dst.Rows, dst.Cols)
}

// Linear checks the operands of a linear map with a bias.
func (c Check) Linear(y, x, w Mat, bias F32) {
	c.Mat("x", x, x.Rows, x.Cols)
	c.Mat("w", w, w.Rows, x.Cols)
	c.Mat("y", y, x.Rows, w.Rows)
	CheckVec(c, "bias", bias, w.Rows)
}

// LinearBackward checks the operands of the backward of a linear map. dx, slope, dw and dbias are
// optional.
func (c Check) LinearBackward(dx, dw Mat, dbias F32, dy, x, w, slope Mat) {
	c.Mat("dy", dy, dy.Rows, dy.Cols)
	c.Mat("x", x, dy.Rows, x.Cols)
	c.Mat("w", w, dy.Cols, x.Cols)
	c.OptionalMat("dx", dx, x.Rows, x.Cols)
	c.OptionalMat("slope", slope, x.Rows, x.Cols)
	c.OptionalMat("dw", dw, w.Rows, w.Cols)
	if dbias.N != 0 {
		CheckVec(c, "dbias", dbias, dy.Cols)
	}
}

// Norm checks the operands of a layer normalisation of x.
func (c Check) Norm(x Mat, n Norm) {
	c.Mat("norm.Y", n.Y, x.Rows, x.Cols)
	CheckVec(c, "norm.Gamma", n.Gamma, x.Cols)
	CheckVec(c, "norm.Beta", n.Beta, x.Cols)
	CheckVec(c, "norm.Mean", n.Mean, x.Rows)
	CheckVec(c, "norm.RStd", n.RStd, x.Rows)
}

// NormBackward checks the operands of the backward of a layer normalisation.
func (c Check) NormBackward(dx Mat, dgamma, dbeta F32, dy, x Mat, gamma, mean, rstd F32) {
	c.Mat("x", x, x.Rows, x.Cols)
	c.Mat("dy", dy, x.Rows, x.Cols)
	c.Mat("dx", dx, x.Rows, x.Cols)
	CheckVec(c, "gamma", gamma, x.Cols)
	CheckVec(c, "dgamma", dgamma, x.Cols)
	CheckVec(c, "dbeta", dbeta, x.Cols)
	CheckVec(c, "mean", mean, x.Rows)
	CheckVec(c, "rstd", rstd, x.Rows)
}

// Dropout checks the dropout rate.
func (c Check) Dropout(d Dropout) {
	c.Want(d.Rate >= 0 && d.Rate < 1, "drop.Rate is %v: want at least 0 and less than 1", d.Rate)
}

// Rows checks that list has one row for each index, and that table has as many columns as list.
func (c Check) Rows(listName string, list Mat, tableName string, table Mat, index I32) {
	c.Mat(listName, list, list.Rows, list.Cols)
	c.Mat(tableName, table, table.Rows, list.Cols)
	CheckVec(c, "index", index, list.Rows)
}

// MaxRows checks the operands of the maxima of segments.
func (c Check) MaxRows(dst Mat, best I32, src Mat, seg Segments) {
	c.Mat("src", src, src.Rows, dst.Cols)
	c.Mat("dst", dst, seg.Count(), dst.Cols)
	CheckVec(c, "best", best, dst.Rows*dst.Cols)
	c.Segments(seg, src.Rows)
	for s := range seg.Count() {
		if seg.Host[s] == seg.Host[s+1] {
			c.Fail("segment %d is empty: want at least one row", s)
			return
		}
	}
}

// MaxRowsBackward checks the operands of the backward of MaxRows.
func (c Check) MaxRowsBackward(dsrc, dy Mat, best I32) {
	c.Mat("dy", dy, dy.Rows, dy.Cols)
	c.Mat("dsrc", dsrc, dsrc.Rows, dy.Cols)
	CheckVec(c, "best", best, dy.Rows*dy.Cols)
}

// Times checks the operands of a time encoding. name is the name of lanes in errors.
func (c Check) Times(name string, lanes Mat, times I64, periods F64, phases F32) {
	c.Mat(name, lanes, times.N, 2*periods.N+1)
	CheckVec(c, "times", times, times.N)
	CheckVec(c, "periods", periods, periods.N)
	CheckVec(c, "phases", phases, 2*periods.N)
}

// Heads checks the operands of attention.
func (c Check) Heads(out, qkv Mat, lse F32, seg Segments, heads int) {
	c.Mat("out", out, out.Rows, out.Cols)
	c.Mat("qkv", qkv, out.Rows, 3*out.Cols)
	c.checkHeads(out.Rows, out.Cols, lse, seg, heads)
}

func (c Check) checkHeads(tokens, width int, lse F32, seg Segments, heads int) {
	c.Want(heads > 0 && width%max(heads, 1) == 0, "heads is %d: want a divisor of the width, %d", heads, width)
	c.Segments(seg, tokens)
	if c.OK() {
		CheckVec(c, "lse", lse, tokens*heads)
	}
}

// Segments checks that the segments cover all tokens.
func (c Check) Segments(s Segments, tokens int) {
	if len(s.Host) == 0 {
		c.Want(tokens == 0, "there are no segments: want offsets 0..%d", tokens)
		return
	}
	last := int32(0)
	c.Want(s.Host[0] == 0, "segments begin at %d: want 0", s.Host[0])
	for i, at := range s.Host {
		if at < last {
			c.Fail("offset %d of segments is %d, less than the %d before", i, at, last)
			return
		}
		last = at
	}
	c.Want(int(last) == tokens, "segments end at %d: want the number of tokens, %d", last, tokens)
}

// CheckBlocks checks the operands of conversions with block exponents: fraction must be within
// 0..most. The caller guarantees the range of the exponents. No exponent causes a write outside of
// the buffers.
func CheckBlocks[T Number](c Check, acc Buf[T], x F32, exponents I8, fraction, most int) {
	CheckVec(c, "acc", acc, x.N)
	CheckVec(c, "x", x, x.N)
	CheckVec(c, "exponents", exponents, exact.Blocks(x.N))
	c.Want(fraction >= 0 && fraction <= most, "fraction is %d bits: want 0..%d", fraction, most)
}

// Words checks the operands of a sum of integers.
func (c Check) Words(sum I64, words uintptr, n, bytes int) {
	CheckRoom(c, "sum", sum, 1)
	c.WordVector(words, n, bytes)
}

// WordVector checks n integers with the given number of bytes.
func (c Check) WordVector(words uintptr, n, bytes int) {
	c.Want(bytes == 2 || bytes == 4 || bytes == 8, "words have %d bytes: want 2, 4 or 8", bytes)
	c.Want(n >= 0 && (n == 0 || words != 0), "%d words at address %#x: want memory", n, words)
}

// AllAction checks the operands of the loss. dItems is optional.
func (c Check) AllAction(out F64, dUsers, dItems Mat, a *AllAction) {
	if a == nil {
		c.Fail("the description of the loss is nil")
		return
	}
	tokens := a.Users.Rows
	c.Mat("Users", a.Users, tokens, a.Users.Cols)
	c.Mat("Items", a.Items, a.Items.Rows, a.Users.Cols)
	// The pool of a shard without users is empty.
	c.Want(a.Pool >= 1 && a.Pool <= a.Items.Rows || a.Pool == 0 && tokens == 0, "Pool is %d: want 1..%d", a.Pool, a.Items.Rows)
	CheckVec(c, "PoolBias", a.PoolBias, a.Pool)
	c.Segments(a.Seg, tokens)
	CheckVec(c, "Mask", a.Mask, a.Seg.Count()*((a.Pool+31)/32))
	CheckVec(c, "Weight", a.Weight, tokens)
	CheckVec(c, "Positive", a.Positive, a.Positive.N)
	CheckVec(c, "PosBias", a.PosBias, a.Positive.N)
	c.Want(a.HostPositive == nil || len(a.HostPositive) == a.Positive.N, "HostPositive has %d elements: want %d", len(a.HostPositive), a.Positive.N)
	c.Want(len(a.Lo) == tokens && len(a.Hi) == tokens, "Lo and Hi have %d and %d elements: want %d", len(a.Lo), len(a.Hi), tokens)
	if c.OK() {
		c.checkBands(a)
	}
	CheckRoom(c, "out", out, 2)
	c.Mat("dUsers", dUsers, a.Users.Rows, a.Users.Cols)
	c.OptionalMat("dItems", dItems, a.Items.Rows, a.Items.Cols)
	CheckVec(c, "DLogTau", a.DLogTau, min(a.DLogTau.N, 1))
}

// CrossEntropy checks the arguments of that operator.
func (c Check) CrossEntropy(out F64, d, logits, labels F32) {
	CheckRoom(c, "out", out, 1)
	CheckVec(c, "logits", logits, logits.N)
	CheckVec(c, "d", d, logits.N)
	CheckVec(c, "labels", labels, logits.N)
}

// Conversion checks words that belong to the floats x.
func (c Check) Conversion(w Words, x F32) {
	c.WordVector(w.Addr, w.N, w.Bytes)
	CheckVec(c, "x", x, w.N)
	if w.Bytes != 8 {
		CheckBlocks(c, x, x, w.Exponents, w.Fraction, 8*w.Bytes-1)
	}
}

// checkBands checks that bands are within the positives and do not decrease within a segment.
// Kernels derive the positives of consecutive tokens from the first and the last token.
func (c Check) checkBands(a *AllAction) {
	for s := range a.Seg.Count() {
		lo, hi := int32(0), int32(0)
		for m := a.Seg.Host[s]; m < a.Seg.Host[s+1]; m++ {
			if a.Lo[m] == a.Hi[m] {
				continue
			}
			if a.Lo[m] < lo || a.Hi[m] < max(hi, a.Lo[m]) || int(a.Hi[m]) > a.Positive.N {
				c.Fail("token %d has the band %d..%d after %d..%d: want non-decreasing within 0..%d", m, a.Lo[m], a.Hi[m], lo, hi, a.Positive.N)
				return
			}
			lo, hi = a.Lo[m], a.Hi[m]
		}
	}
}
