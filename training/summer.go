package training

import (
	"context"

	"github.com/ringleader-dev/ringleader"
)

// Summer is implemented by Gradients that can convert and sum their shards where they compute them,
// such as on a GPU that the trainer cannot reach. A pass then copies one vector to the host,
// for any number of shards. The words are those of exact32: see exact.ToBlocks. The model must
// have Outliers and whole blocks. The trainer may call Gradient instead, with the same result.
//
// Deprecated: the trainer always calls Gradient instead. Implement Adder.
type Summer interface {
	// BeginSum begins a sum of 0, for blocks with these exponents.
	BeginSum(ctx context.Context, exponents []int8, fraction int) error
	// AddShard is like Gradient, but adds to the sum and leaves the lane's Grad alone.
	AddShard(ctx context.Context, step ringleader.Step, s ringleader.Shard) (Result, Unfit, error)
	// TakeSum writes the words to the memory of the lane's Grad.
	TakeSum(ctx context.Context) (Sum, error)
}

// Unfit has the index of a gradient's first element that is NaN, and of the first that is too large
// even for exact.SplitOutlier; -1: none. A sum with such an element is not used.
type Unfit struct{ NaN, Overflow int }

// Sum describes the words of a Summer.
type Sum struct {
	Largest []float32 // by block: the largest magnitude in any shard
	Total   uint32    // of the words, mod 2^32
	// The words lack each block of a shard that has an outlier. Blocks has their numbers, and
	// Elements has exact.BlockElements elements of each.
	Blocks   []int
	Elements []float32
}
