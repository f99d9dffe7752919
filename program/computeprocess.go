package program

import (
	"context"
	"errors"
	"os"
	"syscall"

	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// computeProcess is a fork of the opened program. It starts with its first call, and again with the
// first call after its end. One goroutine uses it at a time.
type computeProcess struct {
	program *Program
	model   *os.File              // nil: the process needs none
	bind    func() pyproc.Request // returns the request that gives a new process the model
	process *pyproc.Process       // nil: none
}

// newModelProcess returns a process for evaluate, export or embeddings, with a file that shareModel
// has written.
func (p *Program) newModelProcess(model *os.File) *computeProcess {
	return &computeProcess{program: p, model: model, bind: func() pyproc.Request {
		if p.options.What.HasOwnOptimizer() {
			return pyproc.LoadRequest{}
		}
		// These functions may write to the model.
		return pyproc.BindRequest{HashInsteadOfMprotect: true, Extras: p.Extras, Tensors: p.listTensors()}
	}}
}

func (p *Program) listTensors() []pyproc.Tensor {
	list := make([]pyproc.Tensor, len(p.Tensors))
	for i, t := range p.Tensors {
		list[i] = pyproc.Tensor(t)
	}
	return list
}

// call sends a request. It ends the process after an error that is retryable, or that the program
// has not reported itself.
func (c *computeProcess) call(ctx context.Context, request pyproc.Request, answer any, o pyproc.CallOptions) error {
	if err := c.start(ctx); err != nil {
		return err
	}
	err := callProcess(ctx, c.process, request, answer, o)
	if err == nil || errors.As(err, new(*Error)) && !isRetryable(err) {
		return err
	}
	return c.endAfter(ctx, err)
}

// start starts the process, unless it is running.
func (c *computeProcess) start(ctx context.Context) (err error) {
	if c.isRunning() {
		return nil
	}
	if c.process, err = c.program.fork(ctx); err != nil || c.model == nil {
		return err
	}
	if err := callProcess(ctx, c.process, c.bind(), nil, pyproc.CallOptions{Starting: true, Files: []*os.File{c.model}}); err != nil {
		return c.endAfter(ctx, err)
	}
	return nil
}

func (c *computeProcess) isRunning() bool { return c.process != nil }

func (c *computeProcess) endAfter(ctx context.Context, err error) error {
	err = endProcessAfter(ctx, c.process, err)
	if c.process.Signal() == syscall.SIGSEGV {
		c.program.hashInsteadOfMprotect.Store(true)
	}
	c.process = nil
	return err
}

func (c *computeProcess) close() {
	if c.isRunning() {
		c.process.End()
		c.process = nil
	}
}

// callOnce sends the only request that a fork gets, and ends the fork.
func callOnce(ctx context.Context, fork *pyproc.Process, request pyproc.Request, answer any, timeout pyproc.Timeout, files ...*os.File) error {
	if err := callProcess(ctx, fork, request, answer, pyproc.CallOptions{Timeout: timeout, Files: files}); err != nil {
		return endProcessAfter(ctx, fork, err)
	}
	fork.End()
	return nil
}
