package state

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/internal/numerics"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// ClassesVersion is the version of the log from which a program's numerics class ignores the
// built-in kernels, and in which a job can move to another class.
const ClassesVersion = 7

// BuildsVersion is the version of the log from which a program's numerics class ignores the
// worker's build on every device, and in which a job on CPUs can move too.
const BuildsVersion = 9

// LogVersion returns the version of the log that all coordinators are known to read, or 0.
func (v View) LogVersion() int32 { return v.logVersion }

// IgnoresKernels reports whether workers with different built-in kernels may train a job.
func (v View) IgnoresKernels(j *logpb.Job) bool {
	return j.Demand.GetProgram() && v.logVersion >= ClassesVersion
}

// ClassFor returns the part of a numerics class that counts for a job.
func (v View) ClassFor(j *logpb.Job, class string) string {
	if !v.IgnoresKernels(j) {
		return class
	}
	return v.ProgramClass(class)
}

// ProgramClass returns the part of a numerics class that counts for a job that IgnoresKernels.
func (v View) ProgramClass(class string) string {
	if v.logVersion < BuildsVersion {
		return numerics.OfJob(class, true)
	}
	return numerics.OfProgram(class)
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

// IsMovable reports whether a job is bound to one build for its hardware. Unlike the function of
// this name, it includes jobs on CPUs once the log allows that.
func (v View) IsMovable(j *logpb.Job) bool {
	if v.logVersion < BuildsVersion {
		return IsMovable(j)
	}
	return !j.Demand.GetProgram() && numerics.Hardware(j.NumericsClass) != ""
}

// CanMoveTo reports whether a class is another build for a movable job's hardware.
func (v View) CanMoveTo(j *logpb.Job, class string) bool {
	if v.logVersion < BuildsVersion {
		return CanMoveTo(j, class)
	}
	return v.IsMovable(j) && class != j.NumericsClass && numerics.Hardware(class) == numerics.Hardware(j.NumericsClass)
}

// moveJob gives a job the class of its later generations.
func (s *State) moveJob(j *logpb.Job, at stamp, class string) error {
	switch {
	case !j.MayMove:
		return fmt.Errorf("move: %w: it is %s, and no resume has allowed that", ErrState, describeState(j))
	case !s.view.CanMoveTo(j, class):
		return fmt.Errorf("move: %w: numerics class %q, want another one of the architecture of %q", ErrInvalid, class, j.NumericsClass)
	}
	addEvent(j, at, history.Moved(j.NumericsClass, class))
	j.NumericsClass, j.MayMove, j.MovedAfter = class, false, Current(j).GetNumber()
	return nil
}
