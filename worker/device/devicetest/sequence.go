package devicetest

import (
	"math"
)

func testGather(e *env) {
	for _, s := range [][4]int{{0, 5, 3, 0}, {1, 1, 1, 0}, {20, 7, 33, 0}, {20, 7, 33, 3}, {3, 2, publishedWidth, 0}} {
		n, rows, cols, gap := s[0], s[1], s[2], s[3]
		src, dst, index := e.normalGrid(rows, cols), e.normalGrid(n, cols), e.randomInts(n, rows)
		copied, added := make([]float32, n*cols), make([]float32, n*cols)
		for i := range copied {
			copied[i] = src.v[int(index[i/cols])*cols+i%cols]
			added[i] = dst.v[i] + copied[i]
		}
		srcm, at := e.newMat(src, gap), newBuf(e, index)
		a, b := e.newMat(nanGrid(n, cols), gap), e.newMat(dst, gap)
		e.lane.Gather(a, srcm, at)
		e.lane.GatherAdd(b, srcm, at)
		wantSame(e, "gather", e.readMat(a), copied)
		wantSame(e, "gather and add", e.readMat(b), added)
	}
}

// testScatterAdd compares bits, because the contract defines the order of additions.
func testScatterAdd(e *env) {
	// in the last shapes, many rows are added to few
	for _, s := range [][4]int{{0, 5, 3, 0}, {1, 1, 1, 0}, {60, 7, 33, 0}, {60, 7, 33, 3}, {300, 1100, 5, 3}, {2000, 3, 300, 0}, {1025, 200, 5, 3}, {10 * 256, 2, 3, 0}} {
		n, rows, cols, gap := s[0], s[1], s[2], s[3]
		src, dst, index := e.normalGrid(n, cols), e.normalGrid(rows, cols), e.randomInts(n, rows)
		m := e.newMat(dst, gap)
		e.lane.ScatterAdd(m, e.newMat(src, gap), newBuf(e, index))
		e.wantNear("scatter", e.readMat(m), func() []float64 {
			want := toFloat64(dst.v)
			for i, v := range src.v {
				want[int(index[i/cols])*cols+i%cols] += float64(v)
			}
			return want
		})
	}
}

func testMaxRows(e *env) {
	for _, s := range []struct{ cols, gap int }{{1, 0}, {33, 0}, {300, 3}} {
		seg := e.newSegments(1, 5, 40)
		rows := tokenCount(seg)
		src, dy, before := e.normalGrid(rows, s.cols), e.normalGrid(3, s.cols), e.normalGrid(rows, s.cols)
		copy(src.v[2*s.cols:3*s.cols], src.v[s.cols:]) // the first of equal rows counts
		most, best, grad := make([]float32, 3*s.cols), make([]int32, 3*s.cols), append([]float32(nil), before.v...)
		for i := range most {
			part, c := i/s.cols, i%s.cols
			for r := seg.Host[part]; r < seg.Host[part+1]; r++ {
				if x := src.v[int(r)*s.cols+c]; r == seg.Host[part] || x > most[i] {
					most[i], best[i] = x, r
				}
			}
			grad[int(best[i])*s.cols+c] += dy.v[i]
		}
		dst, at, dsrc := e.newMat(nanGrid(3, s.cols), s.gap), newBuf(e, make([]int32, len(best))), e.newMat(before, s.gap)
		e.lane.MaxRows(dst, at, e.newMat(src, s.gap), seg)
		e.lane.MaxRowsBackward(dsrc, e.newMat(dy, s.gap), at)
		wantSame(e, "maxima", e.readMat(dst), most)
		wantSame(e, "rows of the maxima", readBuf(e, at), best)
		wantSame(e, "gradient", e.readMat(dsrc), grad)
	}
}

func testEncodeTime(e *env) {
	day := 86400.0
	e.checkEncodeTime("absolute", 20, []float64{900, 3600, day, 7 * day, 365 * day}, 2000, 1.5e12)
	e.checkEncodeTime("relative", 20, []float64{1, 1.61, 44.7, 2.419e6}, 0, 3e10)
	e.checkEncodeTime("no periods", 20, nil, 0, 1e6)
	e.checkEncodeTime("many times", unrolledSteps*128, []float64{44.7}, 0, 3e10)
	dst := e.newMat(nanGrid(0, 5), 0)
	e.lane.EncodeTime(dst, newBuf(e, []int64{}), newBuf(e, []float64{1, 2}), newBuf(e, make([]float32, 4)), 1)
	wantSame(e, "no times", e.readMat(dst), nil)
}

func (e *env) checkEncodeTime(name string, draws int, periods []float64, from, span float64) {
	const scale = 0.1
	times := []int64{int64(from), 1, 999, 1000}
	for range draws {
		times = append(times, int64(from+e.rng.Float64()*span))
	}
	n, p := len(times), len(periods)
	phases, dphases, dy := e.normalFloats(2*p, 3), e.normalFloats(2*p, 1), e.normalGrid(n, 2*p+1)
	f := toFloat64(phases)
	forward := func() []float64 {
		y := make([]float64, 0, n*(2*p+1))
		for _, ms := range times {
			t := float64(ms) / 1000
			for i, period := range periods {
				angle := 2 * math.Pi * math.Mod(t, period) / period
				y = append(y, math.Cos(angle+f[2*i]), math.Sin(angle+f[2*i+1]))
			}
			y = append(y, scale*math.Log1p(t))
		}
		return y
	}
	tb, pb, fb := newBuf(e, times), newBuf(e, periods), newBuf(e, phases)
	dst, grad := e.newMat(nanGrid(n, 2*p+1), 3), newBuf(e, dphases)
	e.lane.EncodeTime(dst, tb, pb, fb, scale)
	e.lane.EncodeTimeBackward(grad, e.newMat(dy, 0), tb, pb, fb)
	e.wantNear(name, e.readMat(dst), forward)
	e.wantNear(name+" dphases", readBuf(e, grad), func() []float64 {
		return addVectors(toFloat64(dphases), numericGradient(func() float64 { return dotProduct(forward(), toFloat64(dy.v)) }, f))
	})
}
