// Package training is the contract between the trainer and what it trains. A Source is a job's
// model together with its examples. The trainer, which is package worker and the packages below it,
// owns the parameters: it has a Source compute gradients, sums them over all workers, and applies
// an Optimizer. It knows no network and no data set.
package training

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// Source is a job's model and examples on one worker. All workers of a job must get the same bits
// from their sources: every result is a function of the job and the arguments.
//
// A source that fails in the same way on every worker returns a *JobError, which ends the job. It
// returns a *MachineError if this machine is to blame. After any other error the coordinators try
// other workers, and end the job if none can train it. A *JobError of a gradient reaches all
// workers in the same step, and the state before that step is kept.
type Source interface {
	// Model describes what is trained. The result never changes.
	Model() Model
	// Init writes the parameters before the first step to params, a vector of zeros of the
	// model's size.
	Init(params []float32) error
	// OpenShards loads the examples of shards. The trainer asks only for gradients of open shards.
	OpenShards(ctx context.Context, shards ...ringleader.Shard) error
	// CloseOthers releases the examples of all shards but these, which other workers have now. No
	// gradient is computed at the same time.
	CloseOthers(keep ...ringleader.Shard) error
	// OpenLane returns the gradients of one lane of the device. Lanes compute at the same time.
	OpenLane(l Lane) (Gradients, error)
	// Evaluate scores parameters, in the order of Model.Tensors, while training goes on. It does
	// not change them.
	Evaluate(ctx context.Context, params []checkpoints.Tensor) (Evaluation, error)
	// Close releases everything. All lanes are closed, and no other method runs.
	Close()
}

// Lane is where gradients are computed. The vectors have the model's size. They lie in memory of
// device.AllocShared if the model asks for SharedMemory.
type Lane struct {
	Device device.Device
	Lane   device.Lane
	Params device.F32 // shared by all lanes, which only read them
	Grad   device.F32
}

// Gradients computes gradients of shards, one after another, on one lane.
type Gradients interface {
	// Gradient adds the gradient of a shard's loss for the update from step to step+1, summed over
	// the shard's examples, to the lane's Grad. It calls final, which may be nil, when a span of
	// Grad is complete. When ctx ends, Gradient stops soon, in the middle of a large shard, with an
	// error that wraps ctx's.
	Gradient(ctx context.Context, step ringleader.Step, s ringleader.Shard, final Final) (Result, error)
	// Close releases the memory of the gradients; the lane stays open.
	Close()
}

// Reloader is implemented by Gradients that compute with a copy of the lane's Params.
type Reloader interface {
	// Reload says that Params may have changed since the last gradient.
	Reload()
}

// Queuer is implemented by Gradients that need not wait for their lane, so that a GPU has the work
// of the next shard when it finishes one.
type Queuer interface {
	// Reload precedes the gradients of a step.
	Reloader
	// QueueGradient is Gradient, except that the lane's operators may still run when it returns,
	// and that only the lane's Sync reports their errors. It returns no *JobError.
	QueueGradient(ctx context.Context, step ringleader.Step, s ringleader.Shard, final Final) (Queued, error)
}

// Queued is a Result without its Loss.
type Queued struct {
	Result
	// LossAt is the element to which the queued operators write the loss. The next gradient may
	// overwrite it. It is empty if the loss is 0.
	LossAt device.F64
}

// Prefetcher is implemented by Gradients that can read shards while the device computes others.
type Prefetcher interface {
	// Expect names the open shards that all lanes of the device will compute in this step, in
	// order, and probably in the next steps too. No result depends on it.
	Expect(step ringleader.Step, shards []ringleader.Shard)
}

// Final is called during the computation of a gradient, when nothing more will be added to one of
// the model's spans: operators that the caller then issues to the lane read the final values. Spans
// come in order, each once. A shard without examples that count has none.
type Final func(span int)

// Result is what comes with a shard's gradient. All numbers are summed over the shard's examples.
type Result struct {
	Loss     float64
	Count    int    // the update divides the sums of losses and gradients by the sum of counts
	Examples int    // that were visited; some may not count, since they have no target
	Tokens   int    // for the speed in reports
	Ledger   uint64 // of the visited examples and the step, mod 2^64: tells which were trained when
	Extra    string // any bytes, for Model.Figures and Model.Keeper
	// Position is where the shard goes on in the next step, if the model has Seek.
	Position checkpoints.Position
	Rows     string // the gradients of tables, as any bytes for a TableKeeper
}

// Evaluation is the score of a state.
type Evaluation struct {
	Text   string  // for the job's history
	Score  float64 // higher is better, NaN: none; retention chooses the checkpoints to keep by it
	Metric Metric  // what Score is
	// Figures are points of further curves of the run, by name. Names that end in _low and _high
	// are the ends of an interval.
	Figures map[string]float64
	// Numbers are all results of a validation under the source's own names, also those that are not
	// finite. No log may show them.
	Numbers map[string]float64
}

// Metric names the number of an evaluation that decides which state is best.
type Metric struct {
	Name    string
	Lowest  bool // the lowest value is best, and the score is the negated value
	Guessed bool // Lowest follows from the name and the sign of the value, not from the job file
}

type stepKey struct{}

// WithStep returns the context of an evaluation of the state after a number of steps.
func WithStep(ctx context.Context, step ringleader.Step) context.Context {
	return context.WithValue(ctx, stepKey{}, step)
}

// StepOf returns the step that WithStep has put in the context, or 0.
func StepOf(ctx context.Context) ringleader.Step {
	step, _ := ctx.Value(stepKey{}).(ringleader.Step)
	return step
}

type validationKey struct{}

// WithValidation returns the context of an evaluation that all members make, and on which the
// training depends. Only the first member keeps what it writes, and the
// program learns whether it is that one.
func WithValidation(ctx context.Context, isFirst bool) context.Context {
	return context.WithValue(ctx, validationKey{}, isFirst)
}

// ValidationOf returns what WithValidation has put in the context.
func ValidationOf(ctx context.Context) (isFirst, isValidation bool) {
	isFirst, isValidation = ctx.Value(validationKey{}).(bool)
	return isFirst, isValidation
}

type rehearsalKey struct{}

// WithRehearsal returns the context of a step whose result is dropped, and whose state is not the
// job's.
func WithRehearsal(ctx context.Context) context.Context {
	return context.WithValue(ctx, rehearsalKey{}, true)
}

// IsRehearsal tells whether a context comes from WithRehearsal.
func IsRehearsal(ctx context.Context) bool { return ctx.Value(rehearsalKey{}) != nil }

// Open opens the source of a job. ctx limits only the opening. A machine whose gradients would have
// other bits than the job's gets an error.
type Open func(ctx context.Context, spec job.Spec, host Host) (Source, error)

// Host is what a worker lends to a source.
type Host struct {
	OpenStore func(ctx context.Context, url string) (checkpoints.Store, error)
	// The source advances Heartbeat while it works outside of the device's operators. The other
	// workers take a worker whose heartbeat stands still for hung.
	Heartbeat *atomic.Uint64
	Log       *slog.Logger
	Secrets   job.Secrets // the values of how.secrets
	Job       ringleader.JobID
	// HostProbe is Model.HostProbe of the machine that has opened the job; empty: unknown.
	HostProbe string
	Files     job.StoredFiles // of the job's program
	// Note, which may be nil, adds a note to the job's history, once for each text. Any goroutine
	// may call it.
	Note func(text string)
	// WarnOfFiles, which may be nil, is Note for a text that a run's summary repeats. It says that
	// the job may not run with the files that it was submitted with.
	WarnOfFiles func(text string)
	// UseStore calls do with the job's store, and again if the store was unavailable. The job
	// has claimed the store before its source is opened. It may be nil.
	UseStore func(ctx context.Context, do func(context.Context, checkpoints.Store) error) error
	// RunNumber returns the number of the job's run in its store, or 0 while that is unknown.
	// It may be nil.
	RunNumber func() int
	// Objects, which may be nil, returns checkpoints.Origin.Objects of that run.
	Objects func() bool
}
