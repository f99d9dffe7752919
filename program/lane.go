package program

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/job"
)

// Lane computes gradients, one after another, in a process of its own. The process starts with the
// first gradient. If it dies, another one takes its place.
type Lane struct {
	program  *Program
	memory   []*os.File
	steps    ringleader.Step // of the job
	process  *process        // nil: none
	early    func(span int)
	patience patience // of the present request
	reload   bool     // the parameters may have changed since the last gradient

	// an error that ends the job, and its shard; Reload forgets it
	failure     error
	failedShard ringleader.Shard
}

// NewLane returns a lane that reads parameters from the memory of one file, and adds gradients to
// the memory of another. Both have the parameters as float32, in the order of Tensors. The caller
// keeps the files open until it closes the lane.
func (p *Program) NewLane(params, grad *os.File) *Lane {
	steps := NewSampler(p.options.What, p.Examples).Steps()
	return &Lane{program: p, memory: []*os.File{params, grad}, steps: steps}
}

// Gradient is the answer to a shard.
type Gradient struct {
	Loss  uint64 `json:"loss"`  // bits of a float64: the sum over the examples
	Count int    `json:"count"` // by which the update divides
}

// shardRequest asks for the gradient of a shard.
type shardRequest struct {
	Op      string `json:"op"`
	Step    uint64 `json:"step"`
	Seed    uint64 `json:"seed"`
	Indices []int  `json:"indices"`
	Load    bool   `json:"load"`  // the parameters have changed since the last request
	Clear   bool   `json:"clear"` // the gradient has what a dead process has added
	Early   bool   `json:"early"` // the process tells which spans are complete

	Repeated bool    `json:"repeated"` // the answer must have a checksum
	Want     *uint32 `json:"want"`     // the checksum of another process; nil: none
}

func newShardRequest(w *job.What, step ringleader.Step, s ringleader.Shard, indices []int) shardRequest {
	seed := seedOf(w, uint64(step), uint64(s))
	return shardRequest{Op: "gradient", Step: uint64(step), Seed: seed, Indices: indices}
}

// maxAttempts is how many processes may die in one shard.
const maxAttempts = 3

// Gradient adds the gradient of some examples to the lane's memory. If the process dies, a new one
// computes the shard again: its gradient depends on nothing that was lost. The error is an *Error,
// unless ctx has ended.
//
// early, which may be nil, is called during the computation when a span of the gradient is
// complete. After the death of a process it may be called for the same spans again. Spans that were
// not named are complete at the end.
//
// The memory must be 0 before, since some gradients are compared with those of a new process.
func (l *Lane) Gradient(
	ctx context.Context, step ringleader.Step, s ringleader.Shard, indices []int, early func(span int),
) (Gradient, error) {
	request := newShardRequest(&l.program.options.What, step, s, indices)
	request.Early, l.early = early != nil, early
	request.Load, l.reload, l.patience = l.reload, false, l.program.findPatience()
	request.Repeated = l.isRepeated(step, s)
	for attempt := 1; ; attempt++ {
		var answer struct {
			Gradient
			Checksum *uint32 // of the result, if the shard is to be repeated
		}
		began := time.Now()
		err := l.ask(ctx, request, &answer)
		if err == nil {
			l.program.recordShard(time.Since(began))
			if answer.Checksum != nil {
				err = l.repeatShard(ctx, request, answer.Checksum)
			}
		}
		// Another process of this machine would not end an endless loop either.
		if err == nil || ctx.Err() != nil || l.process != nil || l.patience.endsWithin(time.Since(began)) {
			return answer.Gradient, err
		}
		if log := l.program.options.Log; log != nil {
			log.Warn("a process of the program ended; another one computes the shard again",
				"step", step, "shard", s, "attempt", attempt, "error", err)
		}
		if attempt == maxAttempts {
			return answer.Gradient, &Error{fmt.Sprintf("%v (%d attempts)", err, attempt), true}
		}
		request.Clear = true
	}
}

// ask sends a request to the lane's process, which it starts if there is none. After an error that
// the program has not reported itself, ask ends the process.
func (l *Lane) ask(ctx context.Context, request, answer any, files ...*os.File) (err error) {
	if l.process == nil {
		if l.process, err = l.program.fork(ctx); err != nil {
			return err
		}
		_, sizes := cutSpans(l.program.ModelTensors())
		l.process.starting = true
		bind := map[string]any{"op": "bind", "tensors": l.program.Tensors, "spans": sizes}
		err = l.process.call(ctx, bind, nil, l.memory...)
	}
	l.process.starting = false
	if err == nil {
		l.process.early, l.process.patience = l.early, l.patience
		err = l.process.call(ctx, request, answer, files...)
	}
	if err == nil || errors.As(err, new(*Error)) {
		return err
	}
	err = l.process.endAfter(ctx, err)
	l.process = nil
	return err
}

// Reload implements training.Reloader.
func (l *Lane) Reload() { l.reload, l.failure = true, nil }

// Close ends the lane's process.
func (l *Lane) Close() {
	if l.process != nil {
		l.process.end()
		l.process = nil
	}
}

// Number is a result of the program's evaluate.
type Number struct {
	Name  string  `json:"name"`
	Value float64 `json:"value"`
}

// Evaluate calls the program's evaluate with parameters, in the order of Tensors.
func (p *Program) Evaluate(ctx context.Context, params []checkpoints.Tensor) ([]Number, error) {
	file, err := p.shareParameters(params)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	l := Lane{program: p, memory: []*os.File{file}}
	defer l.Close()
	var answer struct{ Numbers []Number }
	err = l.ask(ctx, map[string]any{"op": "evaluate"}, &answer)
	return answer.Numbers, err
}

// seedOf returns a seed for the generators of a program. PyTorch wants a signed number.
func seedOf(w *job.What, parts ...uint64) uint64 {
	return counter.Key(w.Seed, counter.Program, parts...) >> 1
}
