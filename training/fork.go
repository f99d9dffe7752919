package training

import (
	"context"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// Fork is the checkpoint of another job from which a job goes on.
type Fork struct {
	State    *checkpoints.State // with its Frozen, which may be nil
	Reseeded bool               // the other job had another what.seed
}

// Forker is a Keeper that tells what a state has learned from its settings.
type Forker interface {
	// Fork is Restore for the source of a fork. All settings are those of the keeper's own job.
	Fork(ctx context.Context, f Fork) (Kept, error)
}
