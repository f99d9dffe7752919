package devicetest

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/worker/device"
)

func testTransfer(e *env) {
	x := e.normalFloats(1000, 1)
	a := newBuf(e, x)
	wantSame(e, "upload and download", readBuf(e, a), x)
	device.Zero(e.lane, a.Slice(10, 20))
	clear(x[10:20])
	wantSame(e, "zero", readBuf(e, a), x)
	e.lane.Zero(a.Addr, 0)
}

// productOf returns op(a)*op(b), where op(a) is m x k and op(b) is k x n.
//
//go:norace
func productOf(a []float64, transA bool, b []float64, transB bool, m, n, k int) []float64 {
	c := make([]float64, m*n)
	for i := range m {
		for j := range n {
			for p := range k {
				x, y := i*k+p, p*n+j
				if transA {
					x = p*m + i
				}
				if transB {
					y = j*k + p
				}
				c[i*n+j] += a[x] * b[y]
			}
		}
	}
	return c
}

func testMatMul(e *env) {
	shapes := [][3]int{{0, 3, 4}, {3, 0, 2}, {2, 3, 0}, {1, 1, 1}, {5, 7, 3}, {33, 17, 65}, {1, 64, 5}, {64, 1, 37}, {130, 40, 71}}
	for _, s := range shapes {
		for trans := range 4 {
			for _, gap := range []int{0, 3} {
				e.checkMatMul(s[0], s[1], s[2], trans&1 != 0, trans&2 != 0, gap, 1, 0)
				e.checkMatMul(s[0], s[1], s[2], trans&1 != 0, trans&2 != 0, gap, -0.5, 2)
			}
		}
	}
}

func (e *env) checkMatMul(m, n, k int, transA, transB bool, gap int, alpha, beta float32) {
	a, b, c := e.normalGrid(m, k), e.normalGrid(k, n), e.normalGrid(m, n)
	if transA {
		a.rows, a.cols = a.cols, a.rows
	}
	if transB {
		b.rows, b.cols = b.cols, b.rows
	}
	before := toFloat64(c.v)
	if beta == 0 {
		c = nanGrid(m, n)
		clear(before)
	}
	dst := e.newMat(c, gap)
	e.lane.MatMul(dst, alpha, e.newMat(a, gap), transA, e.newMat(b, 2*gap), transB, beta)
	name := fmt.Sprintf("%dx%dx%d transA %v transB %v gap %d alpha %v beta %v", m, n, k, transA, transB, gap, alpha, beta)
	e.wantNear(name, e.readMat(dst), func() []float64 {
		p := productOf(toFloat64(a.v), transA, toFloat64(b.v), transB, m, n, k)
		for i := range p {
			p[i] = float64(alpha)*p[i] + float64(beta)*before[i]
		}
		return p
	})
}

func testLinear(e *env) {
	for _, s := range [][3]int{{0, 3, 4}, {1, 1, 1}, {1, 9, 4}, {6, 5, 7}, {9, 4, 11}} {
		for _, gap := range []int{0, 5} {
			e.checkLinear(s[0], s[1], s[2], gap)
		}
	}
}

func (e *env) checkLinear(rows, in, out, gap int) {
	name := fmt.Sprintf("%d rows, %d to %d, gap %d: ", rows, in, out, gap)
	x, w, bias, dy := e.normalGrid(rows, in), e.normalGrid(out, in), e.normalFloats(out, 1), e.normalGrid(rows, out)
	xf, wf, bf, dyf := toFloat64(x.v), toFloat64(w.v), toFloat64(bias), toFloat64(dy.v)
	forward := func() []float64 {
		y := productOf(xf, false, wf, true, rows, out, in)
		for i := range y {
			y[i] += bf[i%out]
		}
		return y
	}
	dx, dw, db := e.newMat(nanGrid(rows, in), gap), e.normalGrid(out, in), e.normalFloats(out, 1)
	xm, wm, dym := e.newMat(x, gap), e.newMat(w, gap), e.newMat(dy, gap)
	y, biasBuf, dwm, dbm := e.newMat(nanGrid(rows, out), gap), newBuf(e, bias), e.newMat(dw, gap), newBuf(e, db)
	e.lane.Linear(y, xm, wm, biasBuf)
	e.lane.LinearBackward(dx, dwm, dbm, dym, xm, wm, device.Mat{})
	e.wantNear(name+"y", e.readMat(y), forward)

	loss := func() float64 { return dotProduct(forward(), dyf) }
	e.wantNear(name+"dx", e.readMat(dx), func() []float64 { return numericGradient(loss, xf) })
	e.wantNear(name+"dw", e.readMat(dwm), func() []float64 { return addVectors(toFloat64(dw.v), numericGradient(loss, wf)) })
	e.wantNear(name+"dbias", readBuf(e, dbm), func() []float64 { return addVectors(toFloat64(db), numericGradient(loss, bf)) })

	// Operands that are not wanted are skipped.
	y = e.newMat(nanGrid(rows, out), gap)
	e.lane.Linear(y, xm, wm, device.F32{})
	e.lane.LinearBackward(device.Mat{}, dwm, device.F32{}, dym, xm, wm, device.Mat{})
	e.wantNear(name+"y without bias", e.readMat(y), func() []float64 { return productOf(xf, false, wf, true, rows, out, in) })
	e.wantNear(name+"dw twice", e.readMat(dwm), func() []float64 {
		g := numericGradient(loss, wf)
		return addVectors(addVectors(toFloat64(dw.v), g), g)
	})
}

// testLinearLarge uses shapes that are larger than the blocks of matrix products and column sums.
func testLinearLarge(e *env) { e.checkLargeLinear(300, 131, 150) }

// checkLargeLinear compares the gradients with products, where finite differences are too slow.
func (e *env) checkLargeLinear(rows, in, out int) {
	name := fmt.Sprintf("%d rows, %d to %d: ", rows, in, out)
	x, w, bias, dy := e.normalGrid(rows, in), e.normalGrid(out, in), e.normalFloats(out, 1), e.normalGrid(rows, out)
	xm, wm, dym := e.newMat(x, 0), e.newMat(w, 0), e.newMat(dy, 0)
	y, dx, dw, db := e.newMat(nanGrid(rows, out), 0), e.newMat(nanGrid(rows, in), 0), e.newMat(grid{out, in, make([]float32, out*in)}, 0), newBuf(e, make([]float32, out))
	e.lane.Linear(y, xm, wm, newBuf(e, bias))
	e.lane.LinearBackward(dx, dw, db, dym, xm, wm, device.Mat{})
	e.wantNear(name+"y", e.readMat(y), func() []float64 {
		p := productOf(toFloat64(x.v), false, toFloat64(w.v), true, rows, out, in)
		for i := range p {
			p[i] += float64(bias[i%out])
		}
		return p
	})
	e.wantNear(name+"dx", e.readMat(dx), func() []float64 { return productOf(toFloat64(dy.v), false, toFloat64(w.v), false, rows, in, out) })
	e.wantNear(name+"dw", e.readMat(dw), func() []float64 { return productOf(toFloat64(dy.v), true, toFloat64(x.v), false, out, in, rows) })
	e.wantNear(name+"dbias", readBuf(e, db), func() []float64 {
		ones := make([]float64, rows)
		for i := range ones {
			ones[i] = 1
		}
		return productOf(ones, false, toFloat64(dy.v), false, 1, out, rows)
	})
}

func testAdd(e *env) {
	for _, s := range [][3]int{{0, 4, 0}, {1, 1, 0}, {7, 13, 0}, {7, 13, 3}, {3, 100, 28}, {2, publishedWidth, 0}} {
		a, b := e.normalGrid(s[0], s[1]), e.normalGrid(s[0], s[1])
		want := make([]float32, len(a.v))
		for i := range want {
			want[i] = a.v[i] + b.v[i]
		}
		am, bm, dst := e.newMat(a, s[2]), e.newMat(b, 2*s[2]), e.newMat(nanGrid(s[0], s[1]), s[2])
		e.lane.Add(dst, am, bm)
		e.lane.Add(am, am, bm)
		wantSame(e, "sum", e.readMat(dst), want)
		wantSame(e, "sum in place", e.readMat(am), want)
	}
}

func testMultiply(e *env) {
	for _, s := range [][3]int{{0, 4, 0}, {1, 1, 0}, {7, 13, 0}, {7, 13, 3}, {3, 300, 28}} {
		a, b, c := e.normalGrid(s[0], s[1]), e.normalGrid(s[0], s[1]), e.normalGrid(s[0], s[1])
		product, sum := make([]float32, len(a.v)), make([]float32, len(a.v))
		for i := range product {
			product[i] = a.v[i] * b.v[i]
			sum[i] = product[i] + c.v[i]
		}
		am, bm, cm, dst := e.newMat(a, s[2]), e.newMat(b, 2*s[2]), e.newMat(c, 0), e.newMat(nanGrid(s[0], s[1]), s[2])
		e.lane.Multiply(dst, am, bm, device.Mat{})
		wantSame(e, "product", e.readMat(dst), product)
		e.lane.Multiply(dst, am, bm, cm)
		wantSame(e, "product and sum", e.readMat(dst), sum)
		e.lane.Multiply(cm, am, bm, cm)
		wantSame(e, "added to c", e.readMat(cm), sum)
	}
}

func testDropout(e *env) {
	for _, s := range [][3]int{{0, 4, 0}, {1, 1, 0}, {9, 37, 0}, {9, 37, 3}, {2, publishedWidth, 0}} {
		for _, rate := range []float32{0, 0.1, 0.5, 0.875} {
			key := e.rng.Uint64()
			x := e.normalGrid(s[0], s[1])
			want := make([]float32, len(x.v))
			for i := range want {
				if isKept(device.Dropout{Key: key, Rate: rate}, i) {
					want[i] = x.v[i] / (1 - rate)
				}
			}
			xm, y := e.newMat(x, s[2]), e.newMat(nanGrid(s[0], s[1]), s[2])
			e.lane.Dropout(y, xm, device.Dropout{Key: key, Rate: rate})
			e.lane.Dropout(xm, xm, device.Dropout{Key: key, Rate: rate})
			wantSame(e, "dropout", e.readMat(y), want)
			wantSame(e, "dropout in place", e.readMat(xm), want)
		}
	}
}

// isKept reports whether the dropout mask keeps element i.
func isKept(d device.Dropout, i int) bool {
	return float64(counter.At(d.Key, uint64(i))>>40) >= float64(d.Rate)*(1<<24)
}
