package bench

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"

	"github.com/ringleader-dev/ringleader/internal/stats"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/timed"
)

// replays is the number of measured repetitions of a step's matrix products.
const replays = 5

// replayCost is the cost of a step's matrix products: medians in seconds, and operations.
type replayCost struct{ wall, cpu, flops float64 }

// replayProducts runs the matrix products of a step on random numbers, and nothing else. Products
// of different lanes run at the same time, as in the step. The time is a lower bound for the step.
func replayProducts(
	ctx context.Context, dev device.Device, lanes [][]timed.Product, p device.Precision,
) (cost replayCost, err error) {
	var all []*replayLane
	operands := &allocations{dev: dev}
	defer func() {
		for _, l := range all {
			err = errors.Join(err, l.ops.Close())
		}
		operands.free()
	}()
	for i, products := range lanes {
		l := &replayLane{products: products}
		if l.ops, err = dev.NewLane(nil); err != nil {
			return cost, err
		}
		all = append(all, l)
		l.ops.SetPrecision(p)
		if l.uploadOperands(operands, uint64(i)); operands.err != nil {
			return cost, operands.err
		}
		for _, p := range products {
			cost.flops += p.FLOPs()
		}
	}
	var times samples
	for range 1 + replays {
		if err := times.measureRun(func() error { return replayOnce(ctx, all) }); err != nil {
			return cost, err
		}
	}
	// The first run warms up.
	cost.wall, cost.cpu = stats.Median(times.wall[1:]), stats.Median(times.cpu[1:])
	return cost, nil
}

func replayOnce(ctx context.Context, lanes []*replayLane) error {
	var wg sync.WaitGroup
	for _, l := range lanes {
		wg.Go(func() { l.runProducts(ctx) })
	}
	wg.Wait()
	for _, l := range lanes {
		if err := errors.Join(l.ops.Sync(), ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// replayLane has the products of one lane. All products share the memory of the largest operands.
type replayLane struct {
	ops      device.Lane
	products []timed.Product
	a, b, c  device.F32
}

func (l *replayLane) uploadOperands(operands *allocations, seed uint64) {
	var a, b, c int
	for _, p := range l.products {
		x, y, z := operandShapes(p)
		a, b, c = max(a, x.Rows*x.Stride), max(b, y.Rows*y.Stride), max(c, z.Rows*z.Stride)
	}
	rng := rand.New(rand.NewPCG(seed, 1))
	l.a = upload(operands, l.ops, randomNormals(rng, a))
	l.b = upload(operands, l.ops, randomNormals(rng, b))
	l.c = upload(operands, l.ops, randomNormals(rng, c))
}

func (l *replayLane) runProducts(ctx context.Context) {
	for _, p := range l.products {
		if ctx.Err() != nil {
			return
		}
		a, b, c := operandShapes(p)
		a.Data, b.Data, c.Data = l.a, l.b, l.c
		l.ops.MatMul(c, 1, a, p.TransA, b, p.TransB, 0)
	}
}

// operandShapes returns the shapes of a product's matrices. Rows are as far apart as the rows of
// the model's activations: whole cache lines, but no multiple of 512 bytes. At a multiple of 512
// bytes, rows would share few sets of a cache.
func operandShapes(p timed.Product) (a, b, c device.Mat) {
	shape := func(rows, cols int, transposed bool) device.Mat {
		if transposed {
			rows, cols = cols, rows
		}
		stride := (cols + 15) / 16 * 16
		if stride%128 == 0 {
			stride += 16
		}
		return device.Mat{Rows: rows, Cols: cols, Stride: stride}
	}
	return shape(p.M, p.K, p.TransA), shape(p.K, p.N, p.TransB), shape(p.M, p.N, false)
}
