package devicetest

import (
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader/worker/device"
)

func testLayerNorm(e *env) {
	for _, s := range [][3]int{{0, 4, 0}, {1, 2, 0}, {6, 9, 0}, {6, 9, 4}, {3, 77, 3}, {300, 5, 0}, {2, publishedWidth, 0}} {
		e.checkLayerNorm(s[0], s[1], s[2])
	}
}

func (e *env) checkLayerNorm(rows, cols, gap int) {
	name := fmt.Sprintf("%d x %d, gap %d: ", rows, cols, gap)
	x, dy, gamma, beta := e.normalGrid(rows, cols), e.normalGrid(rows, cols), e.normalFloats(cols, 1), e.normalFloats(cols, 1)
	for i := range x.v {
		x.v[i] = 3*x.v[i] + 7 // a mean that is not 0
	}
	xf, gf, bf := toFloat64(x.v), toFloat64(gamma), toFloat64(beta)
	forward := func() []float64 { return layerNormOf(xf, gf, bf, rows, cols) }
	loss := func() float64 { return dotProduct(forward(), toFloat64(dy.v)) }

	dx, dg, db := e.normalGrid(rows, cols), e.normalFloats(cols, 1), e.normalFloats(cols, 1)
	xm, y, mean, rstd := e.newMat(x, gap), e.newMat(nanGrid(rows, cols), gap), newBuf(e, nanGrid(1, rows).v), newBuf(e, nanGrid(1, rows).v)
	gb, dxm, dgb, dbb := newBuf(e, gamma), e.newMat(dx, gap), newBuf(e, dg), newBuf(e, db)
	e.lane.LayerNorm(xm, device.Norm{Y: y, Gamma: gb, Beta: newBuf(e, beta), Mean: mean, RStd: rstd})
	e.lane.LayerNormBackward(dxm, dgb, dbb, e.newMat(dy, gap), xm, gb, mean, rstd)
	e.wantNear(name+"y", e.readMat(y), forward)
	e.wantNear(name+"dx", e.readMat(dxm), func() []float64 { return addVectors(toFloat64(dx.v), numericGradient(loss, xf)) })
	e.wantNear(name+"dgamma", readBuf(e, dgb), func() []float64 { return addVectors(toFloat64(dg), numericGradient(loss, gf)) })
	e.wantNear(name+"dbeta", readBuf(e, dbb), func() []float64 { return addVectors(toFloat64(db), numericGradient(loss, bf)) })
}

//go:norace
func layerNormOf(x, gamma, beta []float64, rows, cols int) []float64 {
	y := make([]float64, len(x))
	for r := range rows {
		row := x[r*cols : (r+1)*cols]
		var mean, square float64
		for _, v := range row {
			mean += v / float64(cols)
		}
		for _, v := range row {
			square += (v - mean) * (v - mean) / float64(cols)
		}
		for c, v := range row {
			y[r*cols+c] = (v-mean)/math.Sqrt(square+1e-5)*gamma[c] + beta[c]
		}
	}
	return y
}

func testL2Norm(e *env) {
	for _, s := range [][3]int{{0, 4, 0}, {1, 1, 0}, {6, 9, 0}, {6, 9, 4}, {3, 77, 3}, {2, publishedDim, 0}} {
		rows, cols, gap := s[0], s[1], s[2]
		x, dy := e.normalGrid(rows, cols), e.normalGrid(rows, cols)
		xf := toFloat64(x.v)
		forward := func() []float64 {
			y := make([]float64, len(xf))
			for r := range rows {
				row := xf[r*cols : (r+1)*cols]
				for c, v := range row {
					y[r*cols+c] = v / max(math.Sqrt(dotProduct(row, row)), 1e-12)
				}
			}
			return y
		}
		loss := func() float64 { return dotProduct(forward(), toFloat64(dy.v)) }
		y, norm, dx := e.newMat(nanGrid(rows, cols), gap), newBuf(e, nanGrid(1, rows).v), e.newMat(dy, gap)
		e.lane.L2Norm(y, norm, e.newMat(x, gap))
		e.lane.L2NormBackward(dx, dx, y, norm)
		e.wantNear(fmt.Sprint(s, " y"), e.readMat(y), forward)
		if cols > 1 { // with one column, the gradient is 0
			e.wantNear(fmt.Sprint(s, " dx"), e.readMat(dx), func() []float64 { return numericGradient(loss, xf) })
		}
	}
	zero, norm := e.newMat(grid{1, 5, make([]float32, 5)}, 0), newBuf(e, make([]float32, 1))
	e.lane.L2Norm(zero, norm, zero)
	wantSame(e, "y of a row of zeros", e.readMat(zero), make([]float32, 5))
	wantSame(e, "norm of a row of zeros", readBuf(e, norm), []float32{1e-12})
	dx := e.newMat(grid{1, 5, []float32{1, 2, 3, 4, 5}}, 0)
	e.lane.L2NormBackward(dx, dx, zero, norm)
	wantSame(e, "dx of a row of zeros", e.readMat(dx), make([]float32, 5))
}
