package engine

import (
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// ChangedError says that the state in memory is not the state that this engine wrote.
type ChangedError struct{ Step ringleader.Step }

func (e *ChangedError) Error() string {
	return fmt.Sprintf("state changed in memory after it was written at step %d", e.Step)
}

// OpenComparison is the error of a member that has missed the result of a comparison of states.
// Other members may have the result.
type OpenComparison struct {
	Digest ringleader.Digest // this member's part of the comparison
	Err    error
}

func (e *OpenComparison) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *OpenComparison) Unwrap() error { return e.Err }

// adviseOnMemory adds the settings that a user can lower to an out-of-memory error. Each lane has
// memory of its own for the state's sum and for a shard.
func adviseOnMemory(err error, settings string) error {
	if settings != "" && errors.As(err, new(*device.OutOfMemory)) {
		return fmt.Errorf("%w; lower %s, or --lanes of the worker", err, settings)
	}
	return err
}
