package state

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/internal/history"
	"github.com/ringleader-dev/ringleader/internal/numerics"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// ClassesVersion is the version of the log from which a program's numerics class ignores the
// built-in kernels, and in which a job can move to another class.
const ClassesVersion = 7

// LogVersion returns the version of the log that all coordinators are known to read, or 0.
func (v View) LogVersion() int32 { return v.logVersion }

// IgnoresKernels reports whether workers with different built-in kernels may train a job.
func (v View) IgnoresKernels(j *logpb.Job) bool {
	return j.Demand.GetProgram() && v.logVersion >= ClassesVersion
}

// ClassFor returns the part of a numerics class that counts for a job.
func (v View) ClassFor(j *logpb.Job, class string) string {
	return numerics.OfJob(class, v.IgnoresKernels(j))
}

// MayChangeClass reports whether the log knows of no step or move of a job. Once it is queued, it
// may then begin again in any class: no worker's state outlives the queue.
func (v View) MayChangeClass(j *logpb.Job) bool {
	return v.logVersion >= ClassesVersion && len(j.Checkpoints) == 0 && !j.Restored && j.MovedAfter == 0 &&
		max(j.Mark.GetStep(), Current(j).GetResumeStep()) <= j.ResumeStep
}

// IsMovable reports whether a job is bound to one version of a GPU's kernels and cuBLASLt.
func IsMovable(j *logpb.Job) bool {
	return !j.Demand.GetProgram() && numerics.Architecture(j.NumericsClass) != ""
}

// CanMoveTo reports whether a class is another one of a movable job's architecture.
func CanMoveTo(j *logpb.Job, class string) bool {
	return IsMovable(j) && class != j.NumericsClass && numerics.Architecture(class) == numerics.Architecture(j.NumericsClass)
}

// moveJob gives a job the class of its later generations.
func moveJob(j *logpb.Job, at stamp, class string) error {
	switch {
	case !j.MayMove:
		return fmt.Errorf("move: %w: it is %s, and no resume has allowed that", ErrState, describeState(j))
	case !CanMoveTo(j, class):
		return fmt.Errorf("move: %w: numerics class %q, want another one of the architecture of %q", ErrInvalid, class, j.NumericsClass)
	}
	addEvent(j, at, history.Moved(j.NumericsClass, class))
	j.NumericsClass, j.MayMove, j.MovedAfter = class, false, Current(j).GetNumber()
	return nil
}
