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
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// Lane computes gradients, one after another, in a process of its own. The process starts with the
// first gradient. If it dies, another one takes its place. On a GPU, the process of the program's
// own optimizer computes instead.
type Lane struct {
	program  *Program
	executor executor
	readers  *readers // nil: the process reads the batches

	// Reload resets the fields below.
	reload      bool              // the parameters may have changed since the last gradient
	hasRetried  bool              // a new process has taken over after an error
	diedIn      *ringleader.Shard // the shard in which a process died during AddShards, or nil
	failure     error             // that ends the job; nil: none
	failedShard ringleader.Shard  // of failure
}

// NewLane returns a lane that reads parameters from the memory of one file, and adds gradients to
// the memory of another. Both have the parameters as float32, in the order of Tensors. The caller
// keeps the files open until it closes the lane. The program must not have its own optimizer.
func (p *Program) NewLane(params, grad *os.File) *Lane {
	return &Lane{program: p, executor: newForkedExecutor(p, params, grad, nil)}
}

// Gradient is the answer to a shard.
type Gradient struct {
	Loss  uint64 `json:"loss"`  // bits of a float64: the sum over the examples
	Count int    `json:"count"` // by which the update divides
	Extra string `json:"extra"` // JSON with named sums, and with what the program's update needs
	// where the shard of a stream goes on; zero without a stream
	Position checkpoints.Position `json:"position"`
}

// shardAnswer is the answer to a request about one shard.
type shardAnswer struct {
	Gradient
	Checksum           *uint32 // of the result, if the shard is to be repeated
	NaN, Overflow      int     // see training.Unfit
	pyproc.Attachments         // the rows first; or the encoded values
}

func newShardRequest(w *job.What, step ringleader.Step, s ringleader.Shard, indices []int) pyproc.ShardRequest {
	seed := seedOf(w, uint64(step), uint64(s))
	return pyproc.ShardRequest{Step: uint64(step), Shard: s, Seed: seed, Indices: indices}
}

// trainingRequest is newShardRequest for a shard of the training.
func (p *Program) trainingRequest(step ringleader.Step, s ringleader.Shard, indices []int) pyproc.ShardRequest {
	request := newShardRequest(&p.options.What, step, s, indices)
	request.OwnsBuffers, request.Position = p.isLowest(step, s), p.findPosition(s)
	request.Repeated = request.OwnsBuffers && p.isChecked(step)
	return request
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
	answer, err := l.attemptShard(ctx, opGradient, l.program.trainingRequest(step, s, indices), early)
	return answer.Gradient, err
}

// shardOp is what a process does with a shard.
type shardOp int

const (
	opGradient shardOp = iota
	opEncode
)

func (op shardOp) request(shard pyproc.ShardRequest) pyproc.Request {
	if op == opEncode {
		return pyproc.EncodeRequest(shard)
	}
	return pyproc.GradientRequest(shard)
}

// attemptShard is Gradient for any operation on a shard.
func (l *Lane) attemptShard(ctx context.Context, op shardOp, shard pyproc.ShardRequest, early func(span int)) (shardAnswer, error) {
	batch, err := l.readers.takeBatch(ctx, shard)
	if err != nil {
		return shardAnswer{}, err
	}
	o := pyproc.CallOptions{Timeout: l.program.stepTimeout(), OnSpan: early, Files: batch}
	shard.Early, shard.Load, l.reload = early != nil, l.reload, false
	for n := 1 + l.takeDeaths(shard.Shard); ; n++ {
		a := attempt{number: n, began: time.Now(), timeout: o.Timeout}
		shard.RetryNonFinite, shard.Settings = l.retriesNonFinite(), l.executor.takeSettings()
		shard.View = l.executor.readView()
		var answer shardAnswer
		err := l.executor.compute(ctx, op.request(shard), &answer, o)
		if err == nil {
			l.program.recordShard(time.Since(a.began))
			if answer.Checksum != nil {
				again := shard
				again.Want, again.Early = answer.Checksum, false
				err = l.executor.repeat(ctx, again, o.Timeout)
			}
		}
		if retries, err := l.judgeAttempt(ctx, err, shard, a); !retries {
			return answer, err
		}
		shard.Clear = true
	}
}

// retriesNonFinite tells whether a NaN or an infinity must come back in a new process. A model that
// has diverged has them in all shards, so a pass tries only one new process.
func (l *Lane) retriesNonFinite() bool { return !l.program.options.isOnHost() && !l.hasRetried }

// takeDeaths returns how many processes have died in a shard before attemptShard, once.
func (l *Lane) takeDeaths(s ringleader.Shard) int {
	if l.diedIn == nil || *l.diedIn != s {
		return 0
	}
	l.diedIn = nil
	return 1
}

// attempt is one of the attempts at a shard.
type attempt struct {
	number  int // from 1
	began   time.Time
	timeout pyproc.Timeout
}

// judgeAttempt tells whether another process shall compute a shard after an attempt that has ended
// with err. If not, it returns the shard's error.
func (l *Lane) judgeAttempt(ctx context.Context, err error, shard pyproc.ShardRequest, a attempt) (retries bool, _ error) {
	// Another process of this machine would not end an endless loop either.
	if err == nil || ctx.Err() != nil || !l.executor.canRetry(err) || a.timeout.IsExceededBy(time.Since(a.began)) {
		return false, err
	}
	if repeated, ok := errors.AsType[retryableError](err); ok && a.number > 1 && !repeated.cause.Local {
		return false, repeated.cause
	}
	if log := l.program.options.Log; log != nil {
		log.Warn("a process of the program ended; another one computes the shard again",
			"step", shard.Step, "shard", shard.Shard, "attempt", a.number, "error", err)
	}
	if a.number < maxAttempts {
		l.hasRetried = true
		return true, nil
	}
	if !errors.As(err, new(*Error)) {
		err = &Error{Text: err.Error(), Local: true}
	}
	return false, fmt.Errorf("%w (%d attempts)", err, a.number)
}

// Reload implements training.Reloader.
func (l *Lane) Reload() { l.reload, l.failure, l.diedIn, l.hasRetried = true, nil, nil, false }

// Close ends the lane's process.
func (l *Lane) Close() { l.executor.close() }

// seedOf returns a seed for the generators of a program. PyTorch wants a signed number.
func seedOf(w *job.What, parts ...uint64) uint64 {
	return counter.Key(w.Seed, counter.Program, parts...) >> 1
}
