package program

import (
	"context"
	"errors"

	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// Error is an error of the program. Its text is one line, with the place in the program's file.
type Error struct {
	Text string
	// Local: another machine may not have the error. It comes from a missing module or file, from
	// too little memory, or from a process that died.
	Local bool

	objections []objection.Objection // that Python has named as the cause
	cause      error                 // the *objection.Error of the unwaived ones; may be nil
}

func (e *Error) Error() string { return e.Text }

func (e *Error) Unwrap() error { return e.cause }

// awayError is an *Error of a data set that cannot reach its data for now. The job waits.
type awayError struct{ cause *Error }

func (e awayError) Error() string { return e.cause.Text }

func (e awayError) Unwrap() error { return e.cause }

// retryableError is an *Error whose cause may be the GPU: see gpu.go.
type retryableError struct{ cause *Error }

func (e retryableError) Error() string { return e.cause.Text }

func (e retryableError) Unwrap() error { return e.cause }

func isRetryable(err error) bool { return errors.As(err, new(retryableError)) }

// convertFailure makes an *Error of a *pyproc.Failure, and returns other errors as they are.
func convertFailure(err error) error {
	failure, ok := errors.AsType[*pyproc.Failure](err)
	if !ok {
		return err
	}
	cause := &Error{Text: failure.Text, Local: failure.Local, objections: failure.Objections}
	switch {
	case failure.Away:
		return awayError{cause}
	case failure.Retryable:
		return retryableError{cause}
	}
	return cause
}

// callProcess is pyproc.Process.Call with the errors of this package.
func callProcess(ctx context.Context, p *pyproc.Process, request pyproc.Request, answer any, o pyproc.CallOptions) error {
	return convertFailure(p.Call(ctx, request, answer, o))
}

// endProcessAfter ends a process after an error. Unless the program has reported the error or ctx
// has ended, it returns an *Error that says where the program was.
func endProcessAfter(ctx context.Context, p *pyproc.Process, err error) error {
	failure := p.EndAfter(err)
	if ctx.Err() != nil || errors.As(err, new(*Error)) {
		return err
	}
	return convertFailure(failure)
}
