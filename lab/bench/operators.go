package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/timed"
)

// timedSteps is the number of steps whose operators are timed.
const timedSteps = 3

// timeOperators splits the CPU time of a step, or the wall-clock time on a GPU, among its
// operators, which a GPU times with its own events, and measures the step's matrix products alone.
// Timing operators costs time, so the steps are not those that timeSteps measures.
func (w *workload) timeOperators(ctx context.Context, r *StepReport) error {
	defer w.dev.Record(timed.Nothing)
	w.dev.Record(timed.Costs)
	clock := cpuTime
	if w.dev.IsAsynchronous() {
		began := time.Now()
		clock, r.WallClock = func() time.Duration { return time.Since(began) }, true
	}
	before := clock()
	for range timedSteps {
		if err := w.trainStep(ctx); err != nil {
			return err
		}
	}
	step := (clock() - before).Seconds() / timedSteps
	w.dev.Record(timed.Products)
	if err := w.trainStep(ctx); err != nil {
		return err
	}
	w.dev.Record(timed.Nothing)
	inside := 0.
	for _, c := range w.dev.Costs() {
		seconds := c.Time.Seconds() / timedSteps
		inside += seconds
		r.Breakdown = append(r.Breakdown,
			OperatorCost{c.Operator, float64(c.Calls) / timedSteps, seconds, seconds / step})
	}
	r.OutsideCPU, r.Outside = step-inside, 1-inside/step
	precision := device.Float32
	if w.what.Precision == "bfloat16" {
		precision = device.BFloat16
	}
	products, err := replayProducts(ctx, w.dev, w.dev.Products(), precision)
	if err != nil {
		return fmt.Errorf("replay matrix products: %w", err)
	}
	r.MatMul, r.MatMulCPU, r.MatMulGFLOPs = products.wall, products.cpu, products.flops/products.wall/1e9
	if w.what.Task == recspec.TaskRank { // countFlops does not know its layers
		r.GFLOPs = products.flops / r.StepMedian / 1e9
	}
	return nil
}
