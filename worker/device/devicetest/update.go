package devicetest

import (
	"cmp"
	"math"

	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// edgeFloats returns random floats, many of which are special values or ties of rounding.
func (e *env) edgeFloats(n int) []float32 {
	special := []float32{0, float32(math.Copysign(0, -1)), 1, -1, math.SmallestNonzeroFloat32, -math.SmallestNonzeroFloat32, 0x1p-126,
		0x1p-49, -0x1p-49, 3 * 0x1p-49, -3 * 0x1p-49, 5 * 0x1p-50, 0x1p-48, 0x1.000002p-26, 255.99998, -255.99998, 0x1p15, 0x1.fffffep10}
	return drawFloats(n, func() float32 {
		switch e.rng.IntN(4) {
		case 0:
			return special[e.rng.IntN(len(special))]
		case 1: // halves of the last place, which must be rounded to even
			return float32(float64(e.rng.Int32N(2001)-1000) * 0x1p-49)
		}
		return float32(math.Ldexp(e.rng.NormFloat64(), e.rng.IntN(80)-65))
	})
}

// longLength returns the length of a vector that has more elements than a launch on a GPU has
// threads, so that each thread runs its unrolled loop. Placements that keep all results in memory
// get a shorter one.
func (e *env) longLength() int {
	const threads = 1 << 18
	if e.unchecked {
		return threads + 5
	}
	return unrolledSteps*threads + 5
}

func testFixed(e *env) {
	for _, n := range []int{0, 1, 7, 64, 1003} {
		for _, shards := range []int{1, 3, 24, exact.MaxShards} {
			e.checkFixed(n, exact.Limit(shards))
		}
	}
}

func (e *env) checkFixed(n int, limit float32) {
	x := e.edgeFloats(n)
	for i := 0; i+5 < n; i += 50 {
		x[i], x[i+1], x[i+2] = float32(math.NaN()), float32(math.Inf(1)), float32(math.Inf(-1))
		x[i+3], x[i+4], x[i+5] = limit, -limit, math.Nextafter32(limit, 0)
	}
	acc := make([]int64, n)
	for i := range acc {
		acc[i] = e.rng.Int64()>>2 - 1<<60
	}
	accb, bad := newBuf(e, acc), newBuf(e, []int64{5, 7, 9})
	e.lane.ToFixed(accb, newBuf(e, x), limit, bad)
	nans, over, sum := exact.ToFixed(acc, x, limit)
	wantSame(e, "fixed", readBuf(e, accb), acc)
	wantSame(e, "bad", readBuf(e, bad), []int64{5 + nans, 7 + over, 9 + sum})

	for i := range acc { // all magnitudes, so that the conversion to float64 must round
		acc[i] = int64(e.rng.Uint64()) >> e.rng.IntN(64)
	}
	for i, v := range []int64{math.MinInt64, math.MaxInt64, 0, -1, 1<<53 + 1, 1<<62 - 1} {
		if i < n {
			acc[i] = v
		}
	}
	for _, divisor := range []float64{1, 24, 1531} {
		want, got := make([]float32, n), newBuf(e, nanGrid(1, n).v)
		exact.FromFixed(want, acc, divisor)
		e.lane.FromFixed(got, newBuf(e, acc), divisor)
		wantSame(e, "float", readBuf(e, got), want)
	}
}

func testSumWords(e *env) {
	for _, n := range []int{0, 1, 33, 1000, e.longLength()} {
		checkWordSum[int16](e, n)
		checkWordSum[int32](e, n)
		checkWordSum[int64](e, n)
	}
}

func checkWordSum[T int16 | int32 | int64](e *env, n int) {
	words := make([]T, n)
	for i := range words {
		words[i] = T(e.rng.Uint64())
	}
	sum := newBuf(e, []int64{3})
	device.SumWords(e.lane, sum, newBuf(e, words))
	wantSame(e, "sum", readBuf(e, sum), []int64{3 + exact.SumInt64(words)})
}

func testSquaredNorm(e *env) {
	for _, n := range []int{0, 1, 255, 256, 257, 4096, 4097, 3*4096 + 300, 7 * 4096} {
		x := e.edgeFloats(n)
		got := e.lane.SquaredNorm(newBuf(e, x))
		e.words = append(e.words, math.Float64bits(got))
		wantSame(e, "norm", []float64{got}, []float64{exact.SquaredNorm(x)})
	}
}

func testHash(e *env) {
	for _, n := range []int{0, 1, 13, 16, 1000, e.longLength()} {
		x, first := e.edgeFloats(n), e.rng.Uint64()
		got := e.lane.Hash(newBuf(e, x), first)
		e.words = append(e.words, got)
		wantSame(e, "hash", []uint64{got}, []uint64{exact.HashFloats(x, first)})
	}
}

func testAdamW(e *env) {
	a := device.AdamW{LR: 1.5e-3, Beta1: 0.9, Beta2: 0.98, Eps: 1e-8, Decay: 0.01, Correction1: 0.271, Correction2: 0.0588, Scale: 0.731}
	const size = 1 << 30 // the state has more words than the buffers
	for _, n := range []int{0, 1, 9, 15, 16, 255, 512, 1001, e.longLength()} {
		p, m, v, g := e.normalFloats(n, 1), e.normalFloats(n, 0.1), e.normalFloats(n, 0.1), e.edgeFloats(n)
		for i := range v {
			v[i] *= v[i]
		}
		pb, mb, vb, gb := newBuf(e, p), newBuf(e, m), newBuf(e, v), newBuf(e, g)
		first, sums := e.rng.Uint64(), []uint64{1, math.MaxUint64}
		hb := device.Hashes{First: first, Size: size, Sums: newBuf(e, sums)}
		e.lane.AdamW(pb, mb, vb, gb, a, hb)
		want := append([]float32(nil), g...)
		updateOf(p, m, v, g, a)
		sums[0] += exact.HashFloats(p, first)
		sums[1] += exact.HashFloats(m, first+size) + exact.HashFloats(v, first+2*size)
		wantSame(e, "p", readBuf(e, pb), p)
		wantSame(e, "m", readBuf(e, mb), m)
		wantSame(e, "v", readBuf(e, vb), v)
		wantSame(e, "g", readBuf(e, gb), want)
		wantSame(e, "hashes", readBuf(e, hb.Sums), sums)
	}
}

// updateOf computes AdamW and rounds after every operation.
//
//go:norace
func updateOf(p, m, v, g []float32, a device.AdamW) {
	for i := range g {
		s := float32(g[i] * a.Scale)
		m[i] = float32(a.Beta1*m[i]) + float32(float32(1-a.Beta1)*s)
		v[i] = float32(a.Beta2*v[i]) + float32(float32(1-a.Beta2)*float32(s*s))
		// the float64 root of a float32, rounded to float32, is correctly rounded
		root := float32(math.Sqrt(float64(float32(v[i] / a.Correction2))))
		ratio := float32(float32(m[i]/a.Correction1) / float32(root+a.Eps))
		p[i] -= float32(a.LR * float32(ratio+float32(a.Decay*p[i])))
	}
}

func testMomentum(e *env) {
	a := device.Momentum{
		LR: 0.1, Scale: 0.731, L2: 0.003, Decay: 0.01,
		Direction: device.Blend{Moment: 0.81, Gradient: 1.9}, Next: device.Blend{Moment: 0.99, Gradient: 0.3},
	}
	const size = 1 << 30 // the state has more words than the buffers
	for _, n := range []int{0, 1, 9, 15, 16, 255, 1001, e.longLength()} {
		for _, a.Sign = range []bool{false, true} {
			p, m, g := e.normalFloats(n, 1), e.normalFloats(n, 0.1), e.edgeFloats(n)
			for i := 3; i < n; i += 5 {
				p[i], m[i], g[i] = 0, 0, 0 // a direction without a sign
			}
			pb, mb, gb := newBuf(e, p), newBuf(e, m), newBuf(e, g)
			first, sums := e.rng.Uint64(), []uint64{1, math.MaxUint64}
			hb := device.Hashes{First: first, Size: size, Sums: newBuf(e, sums)}
			e.lane.Momentum(pb, mb, gb, a, hb)
			momentumOf(p, m, g, a)
			sums[0] += exact.HashFloats(p, first)
			sums[1] += exact.HashFloats(m, first+size) + exact.HashFloats(make([]float32, n), first+2*size)
			wantSame(e, "p", readBuf(e, pb), p)
			wantSame(e, "m", readBuf(e, mb), m)
			wantSame(e, "g", readBuf(e, gb), g)
			wantSame(e, "hashes", readBuf(e, hb.Sums), sums)
		}
	}
}

// momentumOf computes Momentum and rounds after every operation.
//
//go:norace
func momentumOf(p, m, g []float32, a device.Momentum) {
	for i := range g {
		s := float32(g[i]*a.Scale) + float32(a.L2*p[i])
		d := float32(a.Direction.Moment*m[i]) + float32(a.Direction.Gradient*s)
		if a.Sign {
			d = float32(cmp.Compare(d, 0))
		}
		m[i] = float32(a.Next.Moment*m[i]) + float32(a.Next.Gradient*s)
		p[i] -= float32(a.LR * float32(d+float32(a.Decay*p[i])))
	}
}

// testNaN checks that a NaN reaches the result, where the conversion to fixed point counts it.
func testNaN(e *env) {
	bad := float32(math.NaN())
	withNaN := func(rows, cols int) grid {
		g := e.normalGrid(rows, cols)
		g.v[len(g.v)/2] = bad
		return g
	}
	const rows, cols = 5, 12
	x, y, v := e.newMat(withNaN(rows, cols), 0), e.newMat(e.normalGrid(rows, cols), 0), newBuf(e, make([]float32, rows))
	check := func(name string) {
		e.Helper()
		if math.IsNaN(dotProduct(toFloat64(e.readMat(y)), make([]float64, rows*cols))) {
			y = e.newMat(e.normalGrid(rows, cols), 0)
			return
		}
		e.Errorf("%s loses NaN", name)
	}
	ones := newBuf(e, e.normalFloats(cols, 1))
	square := e.newMat(e.normalGrid(cols, cols), 0)
	norm := device.Norm{Gamma: ones, Beta: ones, Mean: v, RStd: newBuf(e, make([]float32, rows))}
	e.lane.LinearGELU(y, device.Mat{}, x, square, ones, device.Dropout{})
	check("LinearGELU")
	e.lane.LinearGELU(e.newMat(nanGrid(rows, cols), 0), y, x, square, ones, device.Dropout{})
	check("slope of LinearGELU")
	clean := e.newMat(e.normalGrid(rows, cols), 0)
	e.lane.LinearAdd(y, x, clean, square, ones, device.Dropout{}, device.Norm{})
	check("LinearAdd")
	norm.Y = y
	e.lane.LayerNorm(x, norm)
	check("LayerNorm")
	e.lane.L2Norm(y, v, x)
	check("L2Norm")
	e.lane.Linear(y, x, square, device.F32{})
	check("Linear")
	qkv := withNaN(rows, 3*cols)
	qkv.v[0] = bad // a query; the other NaN is a key
	e.lane.Attention(y, e.newMat(qkv, 0), newBuf(e, make([]float32, rows)), e.newSegments(rows), 1)
	check("Attention")

	p := e.newProblem(shape{segments: []int{4}, dim: 4, pool: 3, items: 5, positives: []int{4}})
	p.lo, p.hi = []int32{0, 0, 0, 0}, []int32{2, 2, 3, 4}
	p.users.v[1] = bad
	if out, _, _ := p.runLoss(e, 0); !math.IsNaN(out[0]) {
		e.Errorf("DenseAllAction of a NaN is %v", out[0])
	}
}
