package training

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
)

// Fork is the checkpoint of another job from which a job goes on.
type Fork struct {
	State    *checkpoints.State // with its Frozen, which may be nil
	Reseeded bool               // the other job had another what.seed
	Digest   ringleader.Digest  // of State
	Source   *job.What          // of the other job; nil: unknown
}

// HasMoreRows tells whether a shape is another one with a longer first axis.
func HasMoreRows(shape, than []int) bool {
	return len(shape) > 0 && len(than) > 0 && shape[0] > than[0] && slices.Equal(shape[1:], than[1:])
}

// DescribeGrowth returns the note about a table that has more rows than in a checkpoint.
func DescribeGrowth(name string, was, now []int) string {
	return fmt.Sprintf("the table %s grows from %d to %d rows", name, was[0], now[0])
}

// Forker is a Keeper that tells what a state has learned from its settings.
type Forker interface {
	// Fork is Restore for the source of a fork. All settings are those of the keeper's own job.
	Fork(ctx context.Context, f Fork) (Kept, error)
}
