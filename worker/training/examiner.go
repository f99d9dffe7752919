package training

import (
	"context"

	"github.com/ringleader-dev/ringleader"
)

// Examiner is a Gradients that can show what the shards and examples of the coming step contribute.
// Its methods leave the state as it is.
type Examiner interface {
	// ExamineShard is like Gradient, but returns NaN and infinity instead of refusing them.
	ExamineShard(ctx context.Context, step ringleader.Step, s ringleader.Shard) (Result, error)
	// ExamineExamples computes the loss of each example of a shard, as a batch of one. With
	// backward it also computes their gradients, which overwrite the lane's gradient.
	ExamineExamples(ctx context.Context, step ringleader.Step, s ringleader.Shard, backward bool) ([]Example, error)
}

// Example is an example that an Examiner has computed alone.
type Example struct {
	Index int64  // in the data set, or in its part of a stream before shuffling
	Part  string // empty without a stream
	Key   string // replaces Index if a trainer's sampler yields something other than integers

	Loss        float64 // a sum, as in a Result
	Count       int     // 0 if the example has no loss of its own
	BadGradient bool    // its gradient has NaN or infinity
	Error       string  // that the program has raised for it
}

// Omitter is an Examiner for examples that depend on their batch, as with batch normalization.
type Omitter interface {
	// OmitExamples computes a shard without each of its examples in turn, with dropout turned off.
	OmitExamples(ctx context.Context, step ringleader.Step, s ringleader.Shard) (Omissions, error)
}

// Omissions holds mean losses of one shard. A loss that cannot be computed is NaN.
type Omissions struct {
	Whole   []float64 // of all examples: first with the step's seed, then with a few others
	Without []float64 // without one example, in the order of ExamineExamples
}
