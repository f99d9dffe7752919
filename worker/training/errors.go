package training

import "errors"

// JobError is an error of the job itself: every worker would meet the same error.
type JobError struct{ Err error }

func (e *JobError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *JobError) Unwrap() error { return e.Err }

// IsJobError tells whether an error is a *JobError or wraps one.
func IsJobError(err error) bool { return errors.As(err, new(*JobError)) }

// MachineError is an error of this machine, such as a full disk: the job can be trained elsewhere.
type MachineError struct{ Err error }

func (e *MachineError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *MachineError) Unwrap() error { return e.Err }
