// Package exitcode attaches exit codes to errors. docs/reference/exit-codes.md says what each code
// means.
package exitcode

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/internal/objection"
)

const (
	OK          = 0
	Failed      = 1   // the command did its work and the answer is no
	Usage       = 2   // wrong flags or arguments
	Input       = 3   // a wrong job file, data set, checkpoint or store
	Unreachable = 4   // coordinators, a store or a worker could not be reached
	Device      = 5   // a worker's device failed
	Interrupted = 130 // SIGINT, SIGTERM or SIGHUP
)

type codedError struct {
	code int
	err  error
}

func (e *codedError) Error() string { return e.err.Error() }
func (e *codedError) Unwrap() error { return e.err }

// With attaches an exit code to an error. The outermost code counts. A nil error stays nil.
func With(code int, err error) error {
	if err == nil {
		return nil
	}
	return &codedError{code, err}
}

// WithReason attaches Input to the error of a job that objections have ended.
func WithReason(reason string, err error) error {
	if objection.IsInReason(reason) {
		return With(Input, err)
	}
	return err
}

// WithStatus attaches the exit code that fits the gRPC status of a coordinator's answer: Input for
// a refused request, Unreachable if no coordinator answered.
func WithStatus(err error) error {
	switch status.Code(err) {
	case codes.InvalidArgument, codes.NotFound, codes.AlreadyExists, codes.FailedPrecondition, codes.Unauthenticated, codes.PermissionDenied:
		return With(Input, err)
	case codes.ResourceExhausted, codes.DataLoss:
		return err
	}
	return With(Unreachable, err)
}

// Of returns the exit code for the error that ended a command. ctx is cancelled by an interrupt. An
// interrupt outweighs the code of an error that it caused.
func Of(ctx context.Context, err error) int {
	var coded *codedError
	switch {
	case err == nil:
		return OK
	case ctx.Err() != nil && (errors.Is(err, context.Canceled) || status.Code(err) == codes.Canceled):
		return Interrupted
	case errors.As(err, &coded):
		return coded.code
	case objection.List(err) != nil:
		return Input
	case ctx.Err() != nil:
		return Interrupted
	}
	return Failed
}
