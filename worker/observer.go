package worker

import (
	"context"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Observer follows a worker from inside its process.
type Observer interface {
	// The control loop of the worker calls the first four methods, which must return at once.

	// Attached is called when a leader has registered the worker, for every new stream.
	Attached()
	// Asked is called when the leader asks the gang to act after its next step.
	Asked(action rpcpb.ChangeAction)
	// Assigned is called when the worker has accepted a generation.
	Assigned(Membership)
	// Left is called when the worker has left the generation.
	Left(Membership)

	// The goroutine that trains calls the last two methods.

	// Joined is called when all members are connected, before the first step of the generation.
	Joined(Membership)
	// Completed is called after each step. The next step begins when Completed returns.
	Completed(ctx context.Context, s StepReport)
}

// Ignore is an Observer that does nothing.
type Ignore struct{}

// Attached implements Observer.
func (Ignore) Attached() {}

// Asked implements Observer.
func (Ignore) Asked(rpcpb.ChangeAction) {}

// Assigned implements Observer.
func (Ignore) Assigned(Membership) {}

// Left implements Observer.
func (Ignore) Left(Membership) {}

// Joined implements Observer.
func (Ignore) Joined(Membership) {}

// Completed implements Observer.
func (Ignore) Completed(context.Context, StepReport) {}

// Membership is the worker's place in a generation.
type Membership struct {
	Job        ringleader.JobID
	Generation ringleader.Generation
	Rank       ringleader.Rank
	Size       int
	Step       ringleader.Step // completed steps when the generation begins
}

// StepReport is what every member knows about a completed step.
type StepReport struct {
	Membership
	Step ringleader.Step // completed steps, including this one
	Loss float64         // mean over the step's users
	// Uncounted: nothing counts in the step, so it has no loss. Loss is that of an earlier step, or
	// 0.
	Uncounted bool
	Users     int64 // of all shards of this step
	Tokens    int64
	Seconds   float64
	// Widened: the step took a second pass, because a gradient was too large for the exponents of
	// its blocks.
	Widened      bool
	LearningRate float64
	GradientNorm float64 // of the mean gradient, before clipping
}
