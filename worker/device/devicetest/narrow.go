package devicetest

import (
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// narrowScenarios are those of devices with device.Narrow. Their inputs are exact in bfloat16. So
// results in float32 have its tolerance, and the others that of one rounding.
func narrowScenarios() []scenario {
	return []scenario{
		{"NarrowRound", testNarrowRound, false},
		{"NarrowLinear", testNarrowLinear, false},
		{"NarrowGELU", testNarrowGELU, false},
		{"NarrowGELUBackward", testNarrowGELUBackward, false},
		{"NarrowBias", testNarrowBias, false},
		{"NarrowNorm", testNarrowNorm, false},
		{"NarrowAttention", testNarrowAttention, false},
		{"NarrowAttentionRange", testNarrowAttentionRange, false},
		{"NarrowNaN", testNarrowNaN, false},
	}
}

// roundingTolerance is the largest error of a float32 result that is rounded to bfloat16.
const roundingTolerance = 1.0/256 + float32Tolerance

func (e *env) narrow() device.Narrow { return device.AsNarrow(e.lane) }

// aligned returns e with a placement at multiples of 16 bytes, for new buffers.
func (e *env) aligned() *env {
	a := *e
	a.shift *= device.NarrowGroup
	return &a
}

// exactGrid returns normal numbers that bfloat16 holds exactly.
func (e *env) exactGrid(rows, cols int) grid {
	g := e.normalGrid(rows, cols)
	for i, x := range g.v {
		g.v[i] = roundToBFloat16(x)
	}
	return g
}

func (e *env) newMat16(g grid) device.Mat16 {
	halves := make([]int16, len(g.v))
	for i, x := range g.v {
		halves[i] = int16(math.Float32bits(x) >> 16)
	}
	return device.Matrix16(newBuf(e.aligned(), halves), g.rows, g.cols)
}

func (e *env) readMat16(m device.Mat16) (x []float32) {
	e.Helper()
	for _, half := range readBuf(e, m.Data) {
		x = append(x, math.Float32frombits(uint32(half)<<16))
	}
	return x
}

// wantWithin is wantNear with another tolerance.
func (e *env) wantWithin(tolerance float64, name string, got []float32, want func() []float64) {
	e.Helper()
	defer func(before float64) { e.loose = before }(e.loose)
	e.loose = tolerance
	e.wantNear(name, got, want)
}

func (e *env) wantRounded(name string, got device.Mat16, want func() []float64) {
	e.Helper()
	e.wantWithin(roundingTolerance, name, e.readMat16(got), want)
}

func testNarrowRound(e *env) {
	for _, s := range [][3]int{{0, 8, 0}, {3, 8, 1}, {90, 24, 4}, {1, 4104, 0}} {
		x := e.normalGrid(s[0], s[1])
		copy(x.v, []float32{1.00390625, 1.01171875, -1.0039063, math.MaxFloat32}) // ties, infinity
		rounded, back := e.newMat16(nanGrid(x.rows, x.cols)), e.aligned().newMat(nanGrid(x.rows, x.cols), 4)
		e.narrow().Round(rounded, e.newMat(x, s[2]))
		e.narrow().Widen(back, rounded)
		for i, v := range x.v {
			x.v[i] = roundToBFloat16(v)
		}
		wantSame(e, fmt.Sprint(s, " rounded"), e.readMat16(rounded), x.v)
		wantSame(e, fmt.Sprint(s, " widened"), e.readMat(back), x.v)
	}
}

func testNarrowLinear(e *env) {
	for _, s := range [][3]int{{0, 8, 8}, {1, 8, 16}, {67, 40, 72}, {3, publishedWidth, 8}} {
		rows, in, out := s[0], s[1], s[2]
		x, w, bias, dy, dw := e.exactGrid(rows, in), e.exactGrid(out, in), e.exactGrid(1, out), e.exactGrid(rows, out), e.normalGrid(out, in)
		y, dx, dwm := e.newMat16(nanGrid(rows, out)), e.newMat16(nanGrid(rows, in)), e.newMat(dw, rows%2)
		e.narrow().Linear(y, e.newMat16(x), e.newMat16(w), e.newMat16(bias))
		e.narrow().LinearBackward(dx, dwm, e.newMat16(dy), e.newMat16(x), e.newMat16(w))
		g := toFloat64(dy.v)
		e.wantRounded(fmt.Sprint(s, " y"), y, func() []float64 { return linearOf(x, w, bias.v) })
		e.wantRounded(fmt.Sprint(s, " dx"), dx, func() []float64 { return productOf(g, false, toFloat64(w.v), false, rows, in, out) })
		e.wantNear(fmt.Sprint(s, " dw"), e.readMat(dwm), func() []float64 {
			return addVectors(toFloat64(dw.v), productOf(g, true, toFloat64(x.v), false, out, in, rows))
		})
	}
}

// diagonalGrid returns the identity matrix.
func diagonalGrid(n int) grid {
	g := grid{n, n, make([]float32, n*n)}
	for i := range n {
		g.v[i*n+i] = 1
	}
	return g
}

// testNarrowGELU multiplies by the identity, so that only GELU rounds.
func testNarrowGELU(e *env) {
	for _, d := range fusedDrops {
		e.checkNarrowGELU(e.exactGrid(0, 8), d)
		e.checkNarrowGELU(e.exactGrid(53, 40), d)
	}
	// One value at a time, since the largest one would hide the errors of small ones.
	for _, v := range []float32{-1e30, -100, -3.5, -2, -1, -0.25, -1e-3, 0, 1e-3, 0.5, 1.5, 3, 9, 1e30} {
		e.checkNarrowGELU(grid{1, 8, slices.Repeat([]float32{roundToBFloat16(v)}, 8)}, device.Dropout{})
	}
	x, w, bias, y := e.exactGrid(7, 16), e.exactGrid(24, 16), e.exactGrid(1, 24), e.newMat16(nanGrid(7, 24))
	e.narrow().LinearGELU(y, device.Mat16{}, e.newMat16(x), e.newMat16(w), e.newMat16(bias), device.Dropout{})
	e.wantWithin(2*roundingTolerance, "with weights", e.readMat16(y), func() []float64 { return mapEach(linearOf(x, w, bias.v), geluOf) })
}

func (e *env) checkNarrowGELU(x grid, d device.Dropout) {
	name := fmt.Sprintf("%d x %d, drop %v: ", x.rows, x.cols, d)
	result := func() device.Mat16 { return e.newMat16(nanGrid(x.rows, x.cols)) }
	y, alone, slope := result(), result(), result()
	input, w, bias := e.newMat16(x), e.newMat16(diagonalGrid(x.cols)), e.newMat16(grid{1, x.cols, make([]float32, x.cols)})
	e.narrow().LinearGELU(y, slope, input, w, bias, d)
	e.narrow().LinearGELU(alone, device.Mat16{}, input, w, bias, d)
	e.wantRounded(name+"y", y, func() []float64 { return afterDrop(mapEach(toFloat64(x.v), geluOf), d) })
	e.wantRounded(name+"slope", slope, func() []float64 { return afterDrop(mapEach(toFloat64(x.v), geluSlopeOf), d) })
	wantSame(e, name+"y without slope", e.readMat16(alone), e.readMat16(y))
}

// testNarrowGELUBackward has small integers in dy and w, so that their product needs no rounding.
func testNarrowGELUBackward(e *env) {
	integers := func(rows, cols int) grid {
		return grid{rows, cols, drawFloats(rows*cols, func() float32 { return float32(e.rng.IntN(5) - 2) })}
	}
	for _, s := range [][3]int{{0, 8, 8}, {70, 40, 16}, {3, 1032, 8}} {
		rows, in, out := s[0], s[1], s[2]
		dy, w, x, slope := integers(rows, out), integers(out, in), e.exactGrid(rows, in), e.exactGrid(rows, in)
		first, dw := e.normalFloats(in, 1), e.normalGrid(out, in)
		dx, dbias, dwm := e.newMat16(nanGrid(rows, in)), newBuf(e, first), e.newMat(dw, 0)
		e.narrow().LinearGELUBackward(dx, dbias, dwm, e.newMat16(dy), e.newMat16(x), e.newMat16(w), e.newMat16(slope))
		product := productOf(toFloat64(dy.v), false, toFloat64(w.v), false, rows, in, out)
		for i, v := range slope.v {
			product[i] *= float64(v)
		}
		e.wantRounded(fmt.Sprint(s, " dx"), dx, func() []float64 { return product })
		e.wantNear(fmt.Sprint(s, " dbias"), readBuf(e, dbias), func() []float64 { return plusColumnSums(first, product) })
		e.wantNear(fmt.Sprint(s, " dw"), e.readMat(dwm), func() []float64 {
			return addVectors(toFloat64(dw.v), productOf(toFloat64(dy.v), true, toFloat64(x.v), false, out, in, rows))
		})
	}
}

// plusColumnSums returns first + the sums of the columns of x.
func plusColumnSums(first []float32, x []float64) []float64 {
	sums := toFloat64(first)
	for i, v := range x {
		sums[i%len(sums)] += v
	}
	return sums
}

// testNarrowBias has more columns than a block, and enough parts for their unrolled loop.
func testNarrowBias(e *env) {
	for _, s := range [][2]int{{0, 8}, {70, 40}, {3, 1032}, {289*64 + 1, 8}} {
		dy, first := e.exactGrid(s[0], s[1]), e.normalFloats(s[1], 1)
		// An addition behind the end would leave the guards NaN, so the sums are neighbours.
		both, m := newBuf(e, slices.Concat(first, first)), e.newMat16(dy)
		for _, dbias := range []device.F32{both.Slice(0, s[1]), both.Slice(s[1], both.N)} {
			e.narrow().BiasBackward(dbias, m)
			e.wantNear(fmt.Sprint(s, " dbias"), readBuf(e, dbias), func() []float64 { return plusColumnSums(first, toFloat64(dy.v)) })
		}
	}
}

func testNarrowNorm(e *env) {
	for i, s := range [][2]int{{0, 8}, {35, 24}, {3, 264}, {2, publishedWidth}, {1, 4096}} {
		if e.narrow().Fits(s[1], s[1]/device.NarrowGroup) {
			e.checkNarrowNorm(s[0], s[1], fusedDrops[i%2])
		}
	}
}

// checkNarrowNorm compares the backward pass with the lane's LayerNormBackward, which testLayerNorm
// compares with finite differences.
func (e *env) checkNarrowNorm(rows, cols int, d device.Dropout) {
	name := fmt.Sprintf("%d x %d, drop %v: ", rows, cols, d)
	residual, branch, gamma, beta := e.normalGrid(rows, cols), e.exactGrid(rows, cols), e.normalFloats(cols, 1), e.normalFloats(cols, 1)
	for i := range residual.v {
		residual.v[i] += 3 // a mean that is not 0
	}
	byRow := func() device.F32 { return newBuf(e, nanGrid(1, rows).v) }
	y := e.aligned().newMat(nanGrid(rows, cols), 4)
	norm := device.Norm16{Y: e.newMat16(branch), Gamma: newBuf(e, gamma), Beta: newBuf(e, beta), Mean: byRow(), RStd: byRow()}
	e.narrow().AddNorm(y, e.aligned().newMat(residual, 8), norm.Y, d, norm)
	sum := addVectors(toFloat64(residual.v), afterDrop(toFloat64(branch.v), d))
	e.wantNear(name+"y", e.readMat(y), func() []float64 { return sum })
	e.wantRounded(name+"norm", norm.Y, func() []float64 { return layerNormOf(sum, toFloat64(gamma), toFloat64(beta), rows, cols) })
	alone := norm
	alone.Y = e.newMat16(nanGrid(rows, cols))
	e.narrow().LayerNorm(y, alone)
	wantSame(e, name+"norm alone", e.readMat16(alone.Y), e.readMat16(norm.Y))

	dy, stream, first := e.exactGrid(rows, cols), e.normalGrid(rows, cols), e.normalFloats(cols, 1)
	plain := device.Norm{Y: e.newMat(nanGrid(rows, cols), 0), Gamma: norm.Gamma, Beta: norm.Beta, Mean: byRow(), RStd: byRow()}
	wantDX, wantGamma, wantBeta := e.newMat(stream, 0), newBuf(e, first), newBuf(e, first)
	e.lane.LayerNorm(y, plain)
	e.lane.LayerNormBackward(wantDX, wantGamma, wantBeta, e.newMat(dy, 0), y, plain.Gamma, plain.Mean, plain.RStd)
	of := func(b device.F32) func() []float64 { return func() []float64 { return toFloat64(readBuf(e, b)) } }
	into := device.BranchGradient{DY: e.newMat16(dy), DBias: newBuf(e, first), Drop: d}
	for _, branch := range []device.BranchGradient{{}, into} {
		dx, dgamma, dbeta := e.aligned().newMat(stream, 12), newBuf(e, first), newBuf(e, first)
		e.narrow().LayerNormBackward(dx, dgamma, dbeta, into.DY, y, norm, branch)
		e.wantNear(name+"dx", e.readMat(dx), of(wantDX.Data))
		e.wantNear(name+"dgamma", readBuf(e, dgamma), of(wantGamma))
		e.wantNear(name+"dbeta", readBuf(e, dbeta), of(wantBeta))
	}
	dropped := func() []float64 { return afterDrop(of(wantDX.Data)(), d) }
	e.wantRounded(name+"branch", into.DY, dropped)
	e.wantNear(name+"dbias", readBuf(e, into.DBias), func() []float64 { return plusColumnSums(first, dropped()) })
}

// testNarrowNaN checks that no operator turns a NaN into a number, which would hide a divergence.
func testNarrowNaN(e *env) {
	const rows, cols = 3, 24
	x, n := e.exactGrid(rows, cols), e.narrow()
	x.v[cols+cols/2] = float32(math.NaN()) // a key
	check := func(name string, y device.Mat16) {
		if !slices.ContainsFunc(e.readMat16(y), func(v float32) bool { return v != v }) {
			e.Errorf("%s loses NaN", name)
		}
	}
	y, slope, heads := e.newMat16(e.exactGrid(rows, cols)), e.newMat16(e.exactGrid(rows, cols)), e.newMat16(e.exactGrid(rows, cols/3))
	vector := func(n int) device.F32 { return newBuf(e, e.normalFloats(n, 1)) }
	n.Round(y, e.newMat(x, 0))
	check("Round", y)
	n.Attention(heads, y, vector(rows), e.newSegments(rows), 1)
	check("Attention", heads)
	hidden := e.newMat16(e.exactGrid(rows, cols))
	n.LinearGELU(hidden, slope, y, e.newMat16(e.exactGrid(cols, cols)), e.newMat16(e.exactGrid(1, cols)), device.Dropout{})
	check("GELU", hidden)
	check("slope of GELU", slope)
	n.LayerNorm(e.aligned().newMat(x, 0), device.Norm16{Y: y, Gamma: vector(cols), Beta: vector(cols), Mean: vector(rows), RStd: vector(rows)})
	check("LayerNorm", y)
}
