package open

import (
	"errors"
	"io/fs"
	"os/exec"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/program"
)

// IsOutOfReach reports whether an error of PinData or FindResume says that this machine lacks
// something that a worker may have: Python, a module, a file, memory, or the way to a store. Other
// errors are those of the job, on any machine.
func IsOutOfReach(err error) bool {
	if e, ok := errors.AsType[*program.Error](err); ok {
		return e.Local
	}
	if errors.Is(err, checkpoints.ErrCorrupt) {
		return false
	}
	for _, lack := range []error{
		checkpoints.ErrNotExist, checkpoints.ErrDenied, checkpoints.ErrUnavailable,
		exec.ErrNotFound, fs.ErrNotExist, fs.ErrPermission,
	} {
		if errors.Is(err, lack) {
			return true
		}
	}
	return false
}
