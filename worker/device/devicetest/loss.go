package devicetest

import (
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// shape is the shape of a random loss problem.
type shape struct {
	segments   []int // tokens of each segment
	positives  []int // positives of each segment
	dim        int
	pool       int
	items      int
	maskAll    bool // mask all pool items for segment 0
	noPositive bool // no token has a positive
}

// problem is a loss problem in host memory.
type problem struct {
	shape
	users, items              grid
	poolBias, posBias, weight []float32
	offsets, positive, lo, hi []int32
	mask                      []uint32
	invTau                    float32
}

func (e *env) newProblem(s shape) *problem {
	p := &problem{shape: s, invTau: 9, offsets: []int32{0}}
	first := int32(0)
	for i, n := range s.segments {
		p.offsets = append(p.offsets, p.offsets[i]+int32(n))
		p.addBands(e, n, first, s.positives[i])
		first += int32(s.positives[i])
	}
	n := len(p.lo)
	p.users, p.items = e.unitRows(n, s.dim), e.unitRows(s.items, s.dim)
	p.poolBias, p.posBias, p.weight = e.normalFloats(s.pool, 1), e.normalFloats(int(first), 1), make([]float32, n)
	p.positive = e.randomInts(int(first), s.items)
	for i := range p.weight {
		p.weight[i] = e.rng.Float32()
	}
	words := (s.pool + 31) / 32
	p.mask = make([]uint32, len(s.segments)*words)
	for i := range p.mask {
		p.mask[i] = e.rng.Uint32() & e.rng.Uint32()
		if s.maskAll && i < words {
			p.mask[i] = math.MaxUint32
		}
	}
	return p
}

// addBands adds n tokens with bands within first..first+count, including equal neighbouring bands
// and empty ones.
func (p *problem) addBands(e *env, n int, first int32, count int) {
	lo, hi := int32(0), int32(0)
	for range n {
		if e.rng.IntN(3) > 0 {
			lo = min(lo+e.rng.Int32N(3), int32(count))
			hi = min(max(hi, lo+e.rng.Int32N(int32(count)/4+3)), int32(count))
		}
		if p.noPositive || hi < lo || e.rng.IntN(6) == 0 {
			p.lo, p.hi = append(p.lo, first+lo), append(p.hi, first+lo)
			continue
		}
		p.lo, p.hi = append(p.lo, first+lo), append(p.hi, first+hi)
	}
}

//go:norace
func (p *problem) isMasked(segment, n int) bool {
	return p.mask[segment*((p.pool+31)/32)+n/32]>>(n%32)&1 != 0
}

// lossOf computes the definition, separately for each pair: -log of the positive's probability
// among itself and the pool.
//
//go:norace
func (p *problem) lossOf(users, items []float64, invTau float64) (total float64) {
	row := func(x []float64, r int) []float64 { return x[r*p.dim : (r+1)*p.dim] }
	for s := range p.segments {
		for m := int(p.offsets[s]); m < int(p.offsets[s+1]); m++ {
			if p.lo[m] >= p.hi[m] {
				continue
			}
			var pool float64
			for n := range p.pool {
				if !p.isMasked(s, n) {
					pool += math.Exp(invTau*dotProduct(row(users, m), row(items, n)) + float64(p.poolBias[n]))
				}
			}
			for j := p.lo[m]; j < p.hi[m]; j++ {
				own := math.Exp(invTau*dotProduct(row(users, m), row(items, int(p.positive[j]))) + float64(p.posBias[j]))
				total -= float64(p.weight[m]) * math.Log(own/(own+pool))
			}
		}
	}
	return total
}

// gradientsOf returns the gradients of lossOf. TestLossGradients compares them with finite
// differences.
//
//go:norace
func (p *problem) gradientsOf(users, items []float64, invTau float64) (dUsers, dItems []float64) {
	dUsers, dItems = make([]float64, len(users)), make([]float64, len(items))
	row := func(x []float64, r int) []float64 { return x[r*p.dim : (r+1)*p.dim] }
	addScore := func(m, n int, dscore float64) {
		addScaled(row(dUsers, m), invTau*dscore, row(items, n))
		addScaled(row(dItems, n), invTau*dscore, row(users, m))
	}
	for s := range p.segments {
		for m := int(p.offsets[s]); m < int(p.offsets[s+1]); m++ {
			var pool, dpool float64 // the sum of terms, and the loss's derivative by it
			terms := make([]float64, p.pool)
			for n := range terms {
				if !p.isMasked(s, n) {
					terms[n] = math.Exp(invTau*dotProduct(row(users, m), row(items, n)) + float64(p.poolBias[n]))
					pool += terms[n]
				}
			}
			for j := p.lo[m]; j < p.hi[m]; j++ {
				own := math.Exp(invTau*dotProduct(row(users, m), row(items, int(p.positive[j]))) + float64(p.posBias[j]))
				share := float64(p.weight[m]) / (own + pool)
				addScore(m, int(p.positive[j]), -share*pool)
				dpool += share
			}
			for n, term := range terms {
				addScore(m, n, dpool*term)
			}
		}
	}
	return dUsers, dItems
}

// upload copies the problem to the device.
func (p *problem) upload(e *env, gap int) *device.AllAction {
	return &device.AllAction{
		Users: e.newMat(p.users, gap), Items: e.newMat(p.items, gap), Pool: p.pool, PoolBias: newBuf(e, p.poolBias), Mask: newBuf(e, p.mask),
		Seg: device.Segments{Host: p.offsets, Dev: newBuf(e, p.offsets)},
		Lo:  p.lo, Hi: p.hi, Weight: newBuf(e, p.weight), Positive: newBuf(e, p.positive), PosBias: newBuf(e, p.posBias), InvTau: p.invTau,
	}
}

// runLoss computes the loss on the device. out starts with 3.5 and -2, and the gradients with NaN.
func (p *problem) runLoss(e *env, gap int) (out []float64, dUsers, dItems []float32) {
	o := newBuf(e, []float64{3.5, -2})
	du, di := e.newMat(nanGrid(p.users.rows, p.dim), gap), e.newMat(nanGrid(p.items.rows, p.dim), gap)
	e.lane.DenseAllAction(o, du, di, p.upload(e, gap))
	return readBuf(e, o), e.readMat(du), e.readMat(di)
}

// checkLoss compares the loss, its gradients and its derivative by log tau with the definition.
func (p *problem) checkLoss(e *env, gap int) {
	e.Helper()
	name := fmt.Sprintf("segments %v, positives %v, pool %d of %d: ", p.segments, p.positives, p.pool, p.shape.items)
	out, du, di := p.runLoss(e, gap)
	u, v, invTau := toFloat64(p.users.v), toFloat64(p.items.v), float64(p.invTau)
	e.wantNear(name+"loss", []float32{float32(out[0] - 3.5)}, func() []float64 { return []float64{p.lossOf(u, v, invTau)} })
	e.wantNear(name+"dlog tau", []float32{float32(out[1] + 2)}, func() []float64 {
		theta := -math.Log(invTau)
		return []float64{derivative(func() float64 { return p.lossOf(u, v, math.Exp(-theta)) }, &theta)}
	})
	e.wantNear(name+"dUsers", du, func() []float64 { du, _ := p.gradientsOf(u, v, invTau); return du })
	e.wantNear(name+"dItems", di, func() []float64 { _, di := p.gradientsOf(u, v, invTau); return di })
}

func testDenseAllAction(e *env) {
	for range 6 {
		e.newProblem(shape{segments: []int{4, 0, 1, 7}, positives: []int{5, 2, 1, 9}, dim: 3, pool: 9, items: 14}).checkLoss(e, 0)
		e.newProblem(shape{segments: []int{6, 3}, positives: []int{20, 0}, dim: 5, pool: 1, items: 4}).checkLoss(e, 3)
	}
	e.newProblem(shape{segments: []int{3, 5}, positives: []int{4, 6}, dim: 4, pool: 65, items: 65}).checkLoss(e, 0)
}

// testDenseAllActionLarge uses more tokens, positives and pool items than any block has, and then
// more tokens than a GPU takes at a time.
func testDenseAllActionLarge(e *env) {
	e.newProblem(shape{segments: []int{150, 30, 1, 40}, positives: []int{900, 10, 3, 0}, dim: 8, pool: 300, items: 400}).checkLoss(e, 0)
	e.newProblem(shape{segments: slices.Repeat([]int{100}, 16), positives: slices.Repeat([]int{70}, 16), dim: 3, pool: 20, items: 30}).checkLoss(e, 0)
}

// testDenseAllActionChunks has more positives than a GPU takes at a time. Bands overlap across the
// border of two chunks, and some positives are in no band.
func testDenseAllActionChunks(e *env) {
	p := e.newProblem(shape{segments: []int{4, 2}, positives: []int{2400, 100}, dim: 3, pool: 6, items: 90})
	p.lo, p.hi = []int32{0, 5, 10, 2300, 2400, 2450}, []int32{8, 40, 2200, 2350, 2420, 2500}
	p.checkLoss(e, 1)
}

// testDenseAllActionMasked checks that loss and gradients are 0 if the whole pool is masked.
func testDenseAllActionMasked(e *env) {
	p := e.newProblem(shape{segments: []int{5}, positives: []int{6}, dim: 4, pool: 40, items: 50, maskAll: true})
	out, du, di := p.runLoss(e, 0)
	wantSame(e, "loss", out, []float64{3.5, -2})
	wantSame(e, "dUsers", du, make([]float32, len(du)))
	for i, v := range di {
		if v != 0 {
			e.Fatalf("dItems: element %d is %v, want 0", i, v)
		}
	}
	e.newProblem(shape{segments: []int{4, 6}, positives: []int{6, 5}, dim: 4, pool: 33, items: 40, maskAll: true}).checkLoss(e, 0)
}

// testDenseAllActionEmpty tests shards without positives and shards without tokens.
func testDenseAllActionEmpty(e *env) {
	for _, s := range []shape{
		{segments: []int{5, 2}, positives: []int{6, 0}, dim: 4, pool: 7, items: 9, noPositive: true},
		{segments: []int{0}, positives: []int{0}, dim: 4, pool: 7, items: 9},
		{segments: nil, positives: nil, dim: 4, pool: 1, items: 1},
	} {
		out, du, di := e.newProblem(s).runLoss(e, 0)
		wantSame(e, "loss", out, []float64{3.5, -2})
		wantSame(e, "dUsers", du, make([]float32, len(du)))
		wantSame(e, "dItems", di, make([]float32, len(di)))
	}
}

// testDenseAllActionFrozen checks that leaving out the items' gradient does not change any other
// bit.
func testDenseAllActionFrozen(e *env) {
	p := e.newProblem(shape{segments: []int{40, 0, 7}, positives: []int{60, 2, 9}, dim: 5, pool: 40, items: 70})
	want, wantUsers, _ := p.runLoss(e, 2)
	out, du := newBuf(e, []float64{3.5, -2}), e.newMat(nanGrid(p.users.rows, p.dim), 2)
	e.lane.DenseAllAction(out, du, device.Mat{}, p.upload(e, 2))
	wantSame(e, "out", readBuf(e, out), want)
	wantSame(e, "dUsers", e.readMat(du), wantUsers)
}

// testDenseAllActionTemperature starts out[1] far from 0, to choose the sign of the gradient.
func testDenseAllActionTemperature(e *env) {
	a := e.newProblem(shape{segments: []int{5}, positives: []int{6}, dim: 4, pool: 7, items: 9}).upload(e, 0)
	for _, c := range []struct {
		first              float64
		isClamped, isAdded bool
	}{{1000, false, true}, {1000, true, false}, {-1000, true, true}} {
		out := newBuf(e, []float64{0, c.first})
		a.DLogTau, a.IsClamped = newBuf(e, []float32{0.5}), c.isClamped
		e.lane.DenseAllAction(out, e.newMat(nanGrid(5, 4), 0), device.Mat{}, a)
		want := float32(0.5)
		if c.isAdded {
			want += float32(readBuf(e, out)[1])
		}
		wantSame(e, fmt.Sprintf("%+v", c), readBuf(e, a.DLogTau), []float32{want})
	}
}

func testCrossEntropy(e *env) {
	for _, n := range []int{0, 9, 2100} {
		logits, labels := e.normalFloats(n, 3), make([]float32, n)
		copy(logits, []float32{-200, 200, 0, 30})
		var loss float64
		want := make([]float64, n)
		for i, z := range toFloat64(logits) {
			if labels[i] = []float32{0, 1, device.UnknownLabel}[e.rng.IntN(3)]; labels[i] != device.UnknownLabel {
				y := float64(labels[i])
				loss += y*math.Log1p(math.Exp(-z)) + (1-y)*math.Log1p(math.Exp(z))
				want[i] = 1/(1+math.Exp(-z)) - y
			}
		}
		out, d := newBuf(e, []float64{7}), newBuf(e, nanGrid(1, n).v)
		e.lane.CrossEntropy(out, d, newBuf(e, logits), newBuf(e, labels))
		e.wantNear(fmt.Sprint(n, " logits: loss"), []float32{float32(readBuf(e, out)[0])}, func() []float64 { return []float64{loss} })
		e.wantNear(fmt.Sprint(n, " logits: derivatives"), readBuf(e, d), func() []float64 { return want })
	}
}
