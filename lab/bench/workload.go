package bench

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/internal/stats"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device/timed"
	"github.com/ringleader-dev/ringleader/worker/engine"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// workload is a job whose steps are measured in a gang of one worker. Workers train with the same
// engine.
type workload struct {
	name      string
	what      job.What
	model     training.Trainable
	dev       *timed.Device
	sizeOf    func(step ringleader.Step) stepSize
	closeData func()

	engine *engine.Engine
	group  *allreduce.Group
	work   engine.Work // all shards
}

// openEngine opens the gang and its engine.
func (w *workload) openEngine(source training.Source) (err error) {
	for i := range w.what.Shards {
		w.work.Shards = append(w.work.Shards, ringleader.Shard(i))
	}
	if w.group, err = allreduce.NewGroup(allreduce.DefaultConfig(), nil, nil); err != nil {
		return err
	}
	if w.engine, err = engine.Open(engine.Config{What: w.what, Source: source, Device: w.dev}); err != nil {
		w.group.Close(nil)
	}
	return err
}

func (w *workload) close() {
	w.group.Close(nil)
	w.engine.Close()
	w.closeData()
}

func (w *workload) trainStep(ctx context.Context) error {
	_, err := w.engine.Step(ctx, w.group, w.work)
	return err
}

// warmUp draws the first parameters, and trains the steps that allocate memory.
func (w *workload) warmUp(ctx context.Context) error {
	err := w.engine.InitialiseState()
	for i := 0; i < warmUpSteps && err == nil; i++ {
		err = w.trainStep(ctx)
	}
	return err
}

// stepSize is the amount of work in a step.
type stepSize struct {
	users, tokens int
	impressions   int  // of a ranker
	squares       int  // sum over users of the square of their tokens
	items         int  // that the item tower encodes
	learnItems    bool // the negatives get a gradient
	draws         int  // calls of the sampler
	drawing       time.Duration
}

// countFlops counts the multiplications and additions of a step in a plain implementation: three
// times those of the forward pass for every linear map and for attention (its mask is ignored), and
// the scores of all tokens with all negatives, forward and once back, or twice back if items learn.
// Scores of positives are not counted.
func (w *workload) countFlops(s stepSize) float64 {
	var maps, tower float64
	for _, t := range w.model.Tensors() {
		switch {
		case !t.Decay: // no linear map
		case strings.HasPrefix(t.Name, "items."):
			tower += 2 * float64(t.Len())
		default:
			maps += 2 * float64(t.Len())
		}
	}
	m, passes := &w.what.Model, 2.
	if s.learnItems {
		passes = 3
	}
	attention := 4 * float64(m.Layers) * float64(m.Width) * float64(s.squares)
	pool := 2 * float64(w.what.Negatives.InBatch+w.what.Negatives.Random) * float64(m.Dim)
	return 3*(maps*float64(s.tokens)+attention+tower*float64(s.items)) + passes*pool*float64(s.tokens)
}

// measureSteps times steps, and then the operators of further steps.
func (w *workload) measureSteps(ctx context.Context, o *Common) (_ *StepReport, err error) {
	r := &StepReport{
		Workload: w.name, DType: w.what.Precision, Threads: w.dev.Lanes(), Shards: w.what.Shards,
		Parameters: w.model.Size(), Steps: o.Steps, Negatives: w.what.Negatives.InBatch + w.what.Negatives.Random,
		Class: w.dev.Class(), Processor: processorName(), Program: o.Program,
	}
	if err := w.warmUp(ctx); err != nil {
		return nil, err
	}
	if err := w.timeSteps(ctx, r); err != nil {
		return nil, err
	}
	r.Digest = w.engine.Digest().String()
	if r.PeakRSS, err = peakMemory(); err != nil {
		return nil, err
	}
	r.PeakDevice = peakDeviceMemory(w.dev.Device)
	return r, w.timeOperators(ctx, r)
}

func (w *workload) timeSteps(ctx context.Context, r *StepReport) error {
	var times samples
	var sum stepSize
	var flops float64
	for range r.Steps {
		if err := times.measureRun(func() error { return w.trainStep(ctx) }); err != nil {
			return err
		}
	}
	// This draws the batches again. Between the steps, it would give the readers time to run ahead.
	for i := range r.Steps {
		size := w.sizeOf(ringleader.Step(warmUpSteps + i))
		flops += w.countFlops(size)
		sum.users, sum.tokens = sum.users+size.users, sum.tokens+size.tokens
		sum.impressions += size.impressions
		sum.draws, sum.drawing = sum.draws+size.draws, sum.drawing+size.drawing
	}
	r.StepMin, r.StepMedian, r.StepMax = slices.Min(times.wall), stats.Median(times.wall), slices.Max(times.wall)
	r.StepMean, r.CPU, r.CPUMean = stats.Mean(times.wall), stats.Median(times.cpu), stats.Mean(times.cpu)
	n := float64(r.Steps)
	r.Users, r.Tokens = sum.users/r.Steps, sum.tokens/r.Steps
	r.Impressions = sum.impressions / r.Steps
	r.UsersPerS, r.TokensPerS = float64(sum.users)/n/r.StepMedian, float64(sum.tokens)/n/r.StepMedian
	r.GFLOPs = flops / n / r.StepMedian / 1e9
	if sum.draws > 0 {
		seconds := sum.drawing.Seconds() / n
		r.Input = &OperatorCost{Operator: "input", Calls: float64(sum.draws) / n, CPU: seconds, Share: seconds / r.CPU}
	}
	return nil
}
