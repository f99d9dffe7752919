package training

import (
	"context"
	"errors"

	"github.com/ringleader-dev/ringleader"
)

// SpotChecker is implemented by Gradients whose results may depend on their machine in ways that
// no opening can see, such as on a file that only a late step reads. The members of a gang then
// compare their results now and then.
type SpotChecker interface {
	// SpotCheck is like Gradient for a shard that all workers choose alike. It has no effect on the
	// step that follows. If the model fails for that shard, it returns ErrUncheckable.
	SpotCheck(ctx context.Context, step ringleader.Step) (Result, error)
}

// ErrUncheckable says that a spot check has no result. The step itself reports any error that
// matters.
var ErrUncheckable = errors.New("the shard has no result to compare")
