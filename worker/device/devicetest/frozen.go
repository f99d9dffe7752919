package devicetest

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/worker/device"
)

func testFrozen(e *env) {
	testFrozenMaps(e)
	testCurves(e)
}

// testFrozenMaps has shapes on both sides of the ends of vectors, panels, tiles and blocks of rows.
func testFrozenMaps(e *env) {
	shapes := [][4]int{{5, 16, 16, 0}, {7, 17, 17, 1}, {49, 40, 40, 0}, {13, 3, 57, 2}, {12, 64, 64, 0}, {55, 87, 87, 9}}
	for _, s := range append(shapes, fusedShapes[:6]...) {
		rows, in, out, gap := s[0], s[1], s[2], s[3]
		x, w, bias := e.normalGrid(rows, in), e.normalGrid(out, in), e.normalFloats(out, 1)
		f, xm := device.Freeze(e.lane, e.newMat(w, gap), newBuf(e, bias)), e.newMat(x, gap)
		y := e.newMat(nanGrid(rows, out), 2*gap)
		f.Linear(y, xm)
		e.wantNear(fmt.Sprint(s, ": Linear"), e.readMat(y), func() []float64 { return linearOf(x, w, bias) })
		f.LinearGELU(y, xm)
		e.wantNear(fmt.Sprint(s, ": LinearGELU"), e.readMat(y), func() []float64 { return mapEach(linearOf(x, w, bias), geluOf) })
		if in != out {
			continue
		}
		x0 := e.normalGrid(rows, in)
		f.Cross(y, e.newMat(x0, 3*gap), xm)
		e.wantNear(fmt.Sprint(s, ": Cross"), e.readMat(y), func() []float64 {
			z := linearOf(x, w, bias)
			for i := range z {
				z[i] = float64(x0.v[i])*z[i] + float64(x.v[i])
			}
			return z
		})
	}
}

func testCurves(e *env) {
	for _, s := range [][4]int{{0, 3, 64, 0}, {1, 1, 64, 0}, {7, 8, 64, 3}, {5, 21, 128, 1}} {
		rows, count, cols, gap := s[0], s[1], s[2], s[3]
		table, shares := e.normalGrid(9, cols), e.normalGrid(rows, count)
		knots := e.randomInts(rows*count, table.rows-1)
		curves := device.FreezeCurves(e.lane, table.v, cols)
		if curves == nil {
			continue
		}
		y := e.newMat(nanGrid(rows, cols), gap)
		curves.Sum(y, newBuf(e, knots), e.newMat(shares, 2*gap))
		e.wantNear(fmt.Sprint(s), e.readMat(y), func() []float64 {
			sums := make([]float64, rows*cols)
			for i, knot := range knots {
				share, low := float64(shares.v[i]), table.v[int(knot)*cols:]
				for c := range cols {
					sums[i/count*cols+c] += (1-share)*float64(low[c]) + share*float64(low[cols+c])
				}
			}
			return sums
		})
	}
}
