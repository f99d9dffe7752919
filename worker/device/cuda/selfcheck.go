//go:build cuda

package cuda

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"

	"github.com/ringleader-dev/ringleader/worker/device"
)

const (
	// checkTolerance is the largest distance of a result in bfloat16 from that in float32, relative
	// to the norm of the latter.
	checkTolerance = 0.03
	checkBytes     = 4 << 20
)

// selfCheck is the verdict on a GPU's kernels for bfloat16.
type selfCheck struct {
	mu    sync.Mutex
	done  bool
	fault error
}

// BFloat16Fault computes the operators of a small block and the loss in bfloat16 and in float32. It
// returns an error that names the first operator whose results differ by more than the tolerance,
// or that fails. A GPU without the few megabytes for this gets no verdict until the next call: a
// job would fail there with an error that names the memory.
func (d *gpu) BFloat16Fault() error {
	if d.noBFloat16 != nil {
		return d.noBFloat16
	}
	c := &d.check
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.done {
		if err := d.compareKernels(); !errors.As(err, new(*device.OutOfMemory)) {
			c.done, c.fault = true, err
		}
	}
	return c.fault
}

func (d *gpu) compareKernels() error {
	addr, err := d.Malloc(checkBytes)
	if err != nil {
		return err
	}
	defer d.Free(addr)
	l, err := d.NewLane(nil)
	if err != nil {
		return err
	}
	c := &comparison{l: l.(*lane), narrow: device.AsNarrow(l), memory: scratch{addr: addr}, rng: rand.New(rand.NewPCG(1, 1))}
	c.compareConversions()
	c.compareFeedForward()
	c.compareNorm()
	// Each instance of the kernels, and more steps than they have stages.
	c.compareAttention(widestFlashHead, flashStep+7)
	c.compareAttention(64, 20)
	c.compareAttention(16, (flashStages+2)*flashStep-3)
	c.compareSmall()
	c.compareLoss()
	return errors.Join(l.Sync(), l.Close())
}

// comparison runs operators of both types on a lane. A difference becomes the lane's error.
type comparison struct {
	l      *lane
	narrow device.Narrow
	memory scratch
	rng    *rand.Rand
}

// twin is a matrix in both types.
type twin struct {
	f32  device.Mat
	bf16 device.Mat16
}

func (c *comparison) zeros(rows, cols int) device.Mat {
	return device.Matrix(take[float32](&c.memory, rows*cols), rows, cols)
}

func (c *comparison) result(rows, cols int) twin {
	return twin{c.zeros(rows, cols), device.Matrix16(take[int16](&c.memory, rows*cols), rows, cols)}
}

func upload[T device.Number](c *comparison, x []T) device.Buf[T] {
	b := take[T](&c.memory, len(x))
	device.Upload(c.l, b, x)
	return b
}

// input returns normal numbers that both types hold exactly.
func (c *comparison) input(rows, cols int, deviation float64) twin {
	floats, halves := make([]float32, rows*cols), make([]int16, rows*cols)
	for i := range halves {
		halves[i] = int16(math.Float32bits(float32(deviation*c.rng.NormFloat64())) >> 16)
		floats[i] = fromBFloat16(halves[i])
	}
	return twin{device.Matrix(upload(c, floats), rows, cols), device.Matrix16(upload(c, halves), rows, cols)}
}

func fromBFloat16(x int16) float32 { return math.Float32frombits(uint32(x) << 16) }

func download[T device.Number](c *comparison, b device.Buf[T]) []T {
	x := make([]T, b.N)
	device.Download(c.l, x, b)
	return x
}

func (c *comparison) wantTwins(operator string, results ...twin) {
	for _, t := range results {
		var got []float32
		for _, x := range download(c, t.bf16.Data) {
			got = append(got, fromBFloat16(x))
		}
		wantNear(c, operator, got, download(c, t.f32.Data))
	}
}

func (c *comparison) wantFloats(operator string, got, want device.Mat) {
	wantNear(c, operator, download(c, got.Data), download(c, want.Data))
}

func wantNear[T float32 | float64](c *comparison, operator string, got, want []T) {
	if c.l.err != nil {
		return
	}
	var distance, norm float64
	for i, w := range want {
		distance, norm = math.Hypot(distance, float64(got[i]-w)), math.Hypot(norm, float64(w))
	}
	if !(distance <= checkTolerance*norm) {
		c.l.err = fmt.Errorf("%s in bfloat16 differs from float32 by %.1f %% on %s: want at most %g %%",
			operator, 100*distance/norm, c.l.dev.name, 100*checkTolerance)
	}
}

var checkDropout = device.Dropout{Key: 1, Rate: 0.1}

func (c *comparison) compareConversions() {
	x, y := c.input(5, 24, 1), c.result(5, 24)
	c.narrow.Round(y.bf16, x.f32)
	c.narrow.Widen(y.f32, x.bf16)
	c.wantTwins("Narrow.Round", twin{x.f32, y.bf16})
	c.wantTwins("Narrow.Widen", twin{y.f32, x.bf16})
}

func (c *comparison) compareFeedForward() {
	const rows, in, out = biasRows + 6, 48, 64
	x, w, bias := c.input(rows, in, 1), c.input(out, in, 0.2), c.input(1, out, 1)
	y, slope := c.result(rows, out), c.result(rows, out)
	c.l.Linear(y.f32, x.f32, w.f32, bias.f32.Data)
	c.narrow.Linear(y.bf16, x.bf16, w.bf16, bias.bf16)
	c.wantTwins("Narrow.Linear", y)

	c.l.LinearGELU(y.f32, slope.f32, x.f32, w.f32, bias.f32.Data, checkDropout)
	c.narrow.LinearGELU(y.bf16, slope.bf16, x.bf16, w.bf16, bias.bf16, checkDropout)
	c.wantTwins("Narrow.LinearGELU", y, slope)

	dy, dx := c.input(rows, out, 1), c.result(rows, in)
	dw, wantDW, dbias, wantDBias := c.zeros(out, in), c.zeros(out, in), c.zeros(1, out), c.zeros(1, out)
	c.l.LinearBackward(dx.f32, wantDW, wantDBias.Data, dy.f32, x.f32, w.f32, device.Mat{})
	c.narrow.BiasBackward(dbias.Data, dy.bf16)
	c.wantFloats("Narrow.BiasBackward", dbias, wantDBias)
	c.narrow.LinearBackward(dx.bf16, dw, dy.bf16, x.bf16, w.bf16)
	c.wantTwins("Narrow.LinearBackward", dx)
	c.wantFloats("Narrow.LinearBackward", dw, wantDW)

	factors, sums, wantSums := c.input(rows, in, 1), c.zeros(1, in), c.zeros(1, in)
	c.l.Multiply(dx.f32, dx.f32, factors.f32, device.Mat{})
	c.l.ScatterAdd(wantSums, dx.f32, upload(c, make([]int32, rows)))
	c.narrow.LinearGELUBackward(dx.bf16, sums.Data, dw, dy.bf16, x.bf16, w.bf16, factors.bf16)
	c.wantTwins("Narrow.LinearGELUBackward", dx)
	c.wantFloats("Narrow.LinearGELUBackward", sums, wantSums)
}

func (c *comparison) compareSmall() {
	const rows, in, out = smallSide + 3, 150, 20
	x, w, bias := c.input(rows, in, 1).f32, c.input(out, in, 1).f32, c.input(1, out, 1).f32.Data
	y, want := c.zeros(rows, out), c.zeros(rows, out)
	c.l.Linear(want, x, w, bias)
	c.l.SetPrecision(device.BFloat16)
	c.l.Linear(y, x, w, bias)
	c.l.SetPrecision(device.Float32)
	c.wantFloats("Linear", y, want)
}

func (c *comparison) compareNorm() {
	const rows, cols = normBackwardRows + 2, (warpSize + 8) * device.NarrowGroup
	x, branch, normed := c.input(rows, cols, 1).f32, c.input(rows, cols, 1), c.result(rows, cols)
	gamma, beta, y := c.input(1, cols, 1).f32.Data, c.input(1, cols, 1).f32.Data, c.zeros(rows, cols)
	norm := device.Norm16{Y: normed.bf16, Gamma: gamma, Beta: beta, Mean: c.zeros(1, rows).Data, RStd: c.zeros(1, rows).Data}
	plain := device.Norm{Y: normed.f32, Gamma: gamma, Beta: beta, Mean: c.zeros(1, rows).Data, RStd: c.zeros(1, rows).Data}
	c.narrow.AddNorm(y, x, branch.bf16, checkDropout, norm)
	c.l.Dropout(branch.f32, branch.f32, checkDropout)
	c.l.Add(x, x, branch.f32)
	c.l.LayerNorm(x, plain)
	c.wantFloats("Narrow.AddNorm", y, x)
	c.wantTwins("Narrow.AddNorm", normed)

	// The rows of sums are the gradients of gamma, beta and the branch's bias.
	dy, dx, wantDX, sums, wantSums := c.input(rows, cols, 1), c.zeros(rows, cols), c.zeros(rows, cols), c.zeros(3, cols), c.zeros(3, cols)
	row := func(m device.Mat, r int) device.F32 { return m.RowRange(r, r+1).Data }
	c.narrow.LayerNormBackward(dx, row(sums, 0), row(sums, 1), dy.bf16, y, norm,
		device.BranchGradient{DY: dy.bf16, DBias: row(sums, 2), Drop: checkDropout})
	c.l.LayerNormBackward(wantDX, row(wantSums, 0), row(wantSums, 1), dy.f32, x, gamma, plain.Mean, plain.RStd)
	c.l.Dropout(dy.f32, wantDX, checkDropout)
	c.l.ScatterAdd(wantSums.RowRange(2, 3), dy.f32, upload(c, make([]int32, rows)))
	c.wantFloats("Narrow.LayerNormBackward", dx, wantDX)
	c.wantFloats("Narrow.LayerNormBackward", sums, wantSums)
	c.wantTwins("Narrow.LayerNormBackward", dy)
}

// segments returns a short and a long segment.
func (c *comparison) segments(tokens int) device.Segments {
	offsets := []int32{0, 3, int32(tokens)}
	return device.Segments{Host: offsets, Dev: upload(c, offsets)}
}

func (c *comparison) compareAttention(d, tokens int) {
	seg, qkv, dout := c.segments(tokens), c.input(tokens, 3*d, 1), c.input(tokens, d, 1)
	out, dqkv, lse, plainLSE := c.result(tokens, d), c.result(tokens, 3*d), c.zeros(1, tokens).Data, c.zeros(1, tokens).Data
	c.l.Attention(out.f32, qkv.f32, plainLSE, seg, 1)
	c.narrow.Attention(out.bf16, qkv.bf16, lse, seg, 1)
	c.wantTwins("Narrow.Attention", out)
	c.l.AttentionBackward(dqkv.f32, dout.f32, out.f32, qkv.f32, plainLSE, seg, 1)
	c.narrow.AttentionBackward(dqkv.bf16, dout.bf16, out.bf16, qkv.bf16, lse, seg, 1)
	c.wantTwins("Narrow.AttentionBackward", dqkv)
}

// compareLoss compares token by token: in the sum, errors could cancel.
func (c *comparison) compareLoss() {
	const tokens, items, pool, dim = 4, 40, 30, 16
	a := &device.AllAction{
		Users: c.input(tokens, dim, 0.25).f32, Items: c.input(items, dim, 0.25).f32, Seg: c.segments(tokens),
		Pool: pool, PoolBias: c.input(1, pool, 1).f32.Data, Mask: upload(c, []uint32{1 << 7, 0}),
		Lo: []int32{0, 0, 1, 3}, Hi: []int32{1, 2, 3, 5}, Weight: upload(c, []float32{1, 0.5, 0.5, 0.5}),
		Positive: upload(c, []int32{7, 31, 31, 39, 32}), PosBias: c.input(1, 5, 1).f32.Data, InvTau: 5,
	}
	compute := func(p device.Precision) (loss []float64, gradients device.Mat) {
		gradients = c.zeros(tokens+items, dim)
		c.l.SetPrecision(p)
		rows, tau := c.l.beginOp("DenseAllAction").queueRowLosses(gradients.RowRange(0, tokens), gradients.RowRange(tokens, tokens+items), a)
		return append(download(c, rows), download(c, tau)...), gradients
	}
	wantLoss, want := compute(device.Float32)
	loss, got := compute(device.BFloat16)
	wantNear(c, "DenseAllAction", loss, wantLoss)
	c.wantFloats("DenseAllAction", got, want)
}
