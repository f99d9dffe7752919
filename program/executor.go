package program

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"

	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// executor is the process that computes the shards of a Lane. It is a forkedExecutor or, for a
// custom optimizer on a GPU, a residentExecutor.
type executor interface {
	// compute sends a request about shards. The lane's gradient comes before the files of o.
	compute(ctx context.Context, request pyproc.Request, answer any, o pyproc.CallOptions) error
	// repeat has a new process compute a shard again, now or with the step's update. That process
	// refuses the program if its result lacks the checksum that the request wants.
	repeat(ctx context.Context, request pyproc.ShardRequest, timeout pyproc.Timeout) error
	// prepareRetry comes before a shard that may fail again. It saves what a failure destroys.
	prepareRetry(ctx context.Context) error
	// canRetry tells whether a new process can take over after compute has returned err.
	canRetry(err error) bool
	// takeSettings returns the ShardRequest.Settings that the next request must have.
	takeSettings() json.RawMessage
	// readView returns the ShardRequest.View that the next request must have.
	readView() json.RawMessage
	close()
}

// forkedExecutor computes in a process of its own, which holds nothing that its death would lose.
type forkedExecutor struct {
	computeProcess
	grad   *os.File
	keeper *keeper   // that publishes the parameters; nil: the worker does
	sent   *settings // of the keeper: those that the process has
}

// newForkedExecutor returns an executor that reads the parameters in one file and adds gradients to
// another. k may be nil.
func newForkedExecutor(p *Program, params, grad *os.File, k *keeper) *forkedExecutor {
	x := &forkedExecutor{grad: grad, keeper: k}
	x.computeProcess = computeProcess{program: p, model: params, bind: x.bindRequest}
	return x
}

func (x *forkedExecutor) bindRequest() pyproc.Request {
	p := x.program
	bind := pyproc.BindRequest{HashInsteadOfMprotect: p.hashInsteadOfMprotect.Load(), Trains: true, Extras: p.Extras}
	if x.keeper != nil {
		bind.Spans = x.keeper.settings.Load().spanSizes
	} else {
		_, bind.Spans = cutSpans(p.ModelTensors())
		bind.Tensors = p.listTensors()
	}
	return bind
}

func (x *forkedExecutor) compute(ctx context.Context, request pyproc.Request, answer any, o pyproc.CallOptions) error {
	o.Files = slices.Concat([]*os.File{x.grad}, o.Files)
	return x.call(ctx, request, answer, o)
}

// repeat leaves the lane's process and gradient as they are. The new process reads its own batch.
func (x *forkedExecutor) repeat(ctx context.Context, request pyproc.ShardRequest, timeout pyproc.Timeout) error {
	grad, err := memoryFileLike(x.grad)
	if err == nil {
		defer grad.Close()
		fresh := newForkedExecutor(x.program, x.model, grad, x.keeper)
		defer fresh.close()
		request.Settings, request.View = fresh.takeSettings(), fresh.readView()
		err = fresh.compute(ctx, pyproc.GradientRequest(request), nil, pyproc.CallOptions{Timeout: timeout})
	}
	if failed, ok := errors.AsType[*Error](err); err == nil || ctx.Err() != nil || ok && !failed.Local {
		return err
	}
	// The machine may lack the memory for one more process. That says nothing about the program.
	if log := x.program.options.Log; log != nil {
		log.Warn("a shard could not be checked in a new process", "step", request.Step, "error", err)
	}
	return nil
}

func (*forkedExecutor) prepareRetry(context.Context) error { return nil }

// canRetry is false if the process lives on: the program itself has raised the error then.
func (x *forkedExecutor) canRetry(error) bool { return !x.isRunning() }

func (x *forkedExecutor) takeSettings() json.RawMessage {
	if x.keeper == nil {
		return nil
	}
	before := x.sent
	if x.sent = x.keeper.settings.Load(); x.isRunning() && x.sent == before {
		return nil
	}
	return x.sent.text
}

func (x *forkedExecutor) readView() json.RawMessage {
	if x.keeper == nil {
		return nil
	}
	return x.keeper.hooks.Load().View
}

// residentExecutor computes in the optimizer process, so that a GPU has one copy of the model.
type residentExecutor struct {
	keeper *keeper
	grad   *os.File
}

func (x residentExecutor) compute(ctx context.Context, request pyproc.Request, answer any, o pyproc.CallOptions) error {
	o.Files = slices.Concat([]*os.File{x.grad}, o.Files)
	return x.keeper.computeShards(ctx, request, answer, o)
}

// repeat waits for the update's replay, since the GPU has room for only one process.
func (x residentExecutor) repeat(_ context.Context, request pyproc.ShardRequest, _ pyproc.Timeout) error {
	x.keeper.repeatInReplay(request)
	return nil
}

func (x residentExecutor) prepareRetry(ctx context.Context) error { return x.keeper.guardState(ctx) }

func (x residentExecutor) canRetry(err error) bool { return isRetryable(err) && x.keeper.Holds() }

// takeSettings returns nil: the settings are the process's own.
func (residentExecutor) takeSettings() json.RawMessage { return nil }

func (residentExecutor) readView() json.RawMessage { return nil }

// close does nothing: the process belongs to the keeper.
func (residentExecutor) close() {}
