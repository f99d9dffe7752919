package program

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/job"
)

// Lane computes gradients, one after another, in a process of its own. The process starts with the
// first gradient. If it dies, another one takes its place. On a GPU, the process of the program's
// own optimizer computes instead.
type Lane struct {
	program *Program
	// params has the parameters, or, with an optimizer of the program, the keeper's memory or a
	// state. Without grad the lane only evaluates, and without both it has no model.
	params, grad *os.File
	keeper       *keeper   // that publishes the parameters; nil: the worker does
	settings     *settings // of the keeper, which the process has
	readers      *readers  // nil: the process reads the batches
	process      *process  // nil: none
	early        func(span int)
	patience     patience          // of the present request
	progress     *tally            // of the present request; may be nil
	diedIn       *ringleader.Shard // a process, during AddShards; nil: none has
	hasRetried   bool              // a new process has taken over after an error, since Reload
	reload       bool              // the parameters may have changed since the last gradient

	// an error that ends the job, and its shard; Reload forgets it
	failure     error
	failedShard ringleader.Shard
}

// NewLane returns a lane that reads parameters from the memory of one file, and adds gradients to
// the memory of another. Both have the parameters as float32, in the order of Tensors. The caller
// keeps the files open until it closes the lane. The program must not have its own optimizer.
func (p *Program) NewLane(params, grad *os.File) *Lane {
	return &Lane{program: p, params: params, grad: grad}
}

// Gradient is the answer to a shard.
type Gradient struct {
	Loss  uint64 `json:"loss"`  // bits of a float64: the sum over the examples
	Count int    `json:"count"` // by which the update divides
	Extra string `json:"extra"` // JSON with named sums, and with what the program's update needs
	// where the shard of a stream goes on; zero without a stream
	Position checkpoints.Position `json:"position"`
}

// shardRequest asks for the gradient of a shard.
type shardRequest struct {
	Op      string    `json:"op"`
	Step    uint64    `json:"step"`
	Seed    uint64    `json:"seed"`
	Indices indexList `json:"indices"`
	Load    bool      `json:"load"`  // the parameters have changed since the last request
	Clear   bool      `json:"clear"` // the gradient has what a dead process has added
	Early   bool      `json:"early"` // the process tells which spans are complete

	// NaN or infinity is a doubted error. Otherwise the trainer names shard and tensor.
	Doubts bool `json:"doubts"`

	Shard    ringleader.Shard     `json:"shard"`
	Position checkpoints.Position `json:"position"` // in a stream

	Repeated bool    `json:"repeated"` // the answer must have a checksum
	Want     *uint32 `json:"want"`     // the checksum of another process; nil: none

	// for a program with its own optimizer
	OwnsBuffers bool            `json:"owns_buffers"` // its writes to buffers win, like rank 0's
	Settings    json.RawMessage `json:"settings"`     // of the keeper; nil: as before

	// for a program with encode and joint_loss
	Joint       bool `json:"joint"` // the gradient is that of the joint loss
	Keep        bool `json:"keep"`  // the process keeps the graph of the encoded shard
	attachments      // the encoded values of all shards, or the slice of this one
}

// indexList has the examples of a shard. Those of a stream are always 0 to n-1, and travel as n.
type indexList []int

func (l indexList) MarshalJSON() ([]byte, error) {
	for place, index := range l {
		if index != place {
			return json.Marshal([]int(l))
		}
	}
	return json.Marshal(len(l))
}

// shardAnswer is the answer to a shardRequest.
type shardAnswer struct {
	Gradient
	Checksum      *uint32 // of the result, if the shard is to be repeated
	NaN, Overflow int     // see training.Unfit
	attachments           // the rows first; or the encoded values
}

func newShardRequest(w *job.What, step ringleader.Step, s ringleader.Shard, indices []int) shardRequest {
	seed := seedOf(w, uint64(step), uint64(s))
	return shardRequest{Op: opGradient, Step: uint64(step), Shard: s, Seed: seed, Indices: indices}
}

// askForShard is newShardRequest for a shard of the training.
func (p *Program) askForShard(step ringleader.Step, s ringleader.Shard, indices []int) shardRequest {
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
	answer, err := l.attemptShard(ctx, l.program.askForShard(step, s, indices), early)
	return answer.Gradient, err
}

// attemptShard is Gradient for any request about a shard.
func (l *Lane) attemptShard(ctx context.Context, request shardRequest, early func(span int)) (shardAnswer, error) {
	batch, err := l.readers.takeBatch(ctx, request)
	if err != nil {
		return shardAnswer{}, err
	}
	request.Early, l.early = early != nil, early
	request.Load, l.reload, l.patience = l.reload, false, l.program.findPatience()
	for attempt := 1 + l.takeDeaths(request.Shard); ; attempt++ {
		began := time.Now()
		request.Doubts = l.doubtsNumbers()
		answer, err := l.computeShard(ctx, request, batch...)
		if err == nil {
			l.program.recordShard(time.Since(began))
			if answer.Checksum != nil {
				err = l.repeatShard(ctx, request, answer.Checksum)
			}
		}
		if again, err := l.judgeAttempt(ctx, err, request, attempt, began); !again {
			return answer, err
		}
		request.Clear = true
	}
}

// takeDeaths returns how many processes have died in a shard before attemptShard, once.
func (l *Lane) takeDeaths(s ringleader.Shard) int {
	if l.diedIn == nil || *l.diedIn != s {
		return 0
	}
	l.diedIn = nil
	return 1
}

// judgeAttempt tells whether another process shall compute a shard after an attempt that has ended
// with err. If not, it returns the shard's error.
func (l *Lane) judgeAttempt(ctx context.Context, err error, request shardRequest, attempt int, began time.Time) (again bool, _ error) {
	isReplaced := l.process == nil
	if l.keeper.isAlone() {
		isReplaced = isDoubted(err) && l.keeper.Holds()
	}
	// Another process of this machine would not end an endless loop either.
	if err == nil || ctx.Err() != nil || !isReplaced || l.patience.endsWithin(time.Since(began)) {
		return false, err
	}
	if doubted, ok := errors.AsType[doubtedError](err); ok && attempt > 1 && !doubted.cause.Local {
		return false, doubted.cause
	}
	if log := l.program.options.Log; log != nil {
		log.Warn("a process of the program ended; another one computes the shard again",
			"step", request.Step, "shard", request.Shard, "attempt", attempt, "error", err)
	}
	if attempt < maxAttempts {
		l.hasRetried = true
		return true, nil
	}
	if !errors.As(err, new(*Error)) {
		err = &Error{err.Error(), true}
	}
	return false, fmt.Errorf("%w (%d attempts)", err, attempt)
}

// computeShard makes one attempt at a shard.
func (l *Lane) computeShard(ctx context.Context, request shardRequest, batch ...*os.File) (answer shardAnswer, err error) {
	request.Settings = l.takeSettings()
	return answer, l.compute(ctx, nil, request, &answer, batch...)
}

// takeSettings returns the keeper's settings, if the process that gets the next request lacks them.
func (l *Lane) takeSettings() json.RawMessage {
	if l.keeper == nil {
		return nil
	}
	before := l.settings
	if l.settings = l.keeper.settings.Load(); l.keeper.isAlone() || l.process != nil && l.settings == before {
		return nil
	}
	return l.settings.text
}

// compute sends a request about shards, with the lane's gradient, to the process that computes
// them. t, which may be nil, shows their progress.
func (l *Lane) compute(ctx context.Context, t *tally, request, answer any, files ...*os.File) error {
	files = append([]*os.File{l.grad}, files...)
	if l.keeper.isAlone() {
		return l.keeper.compute(ctx, t, l.early, request, answer, files...)
	}
	l.progress = t
	return l.ask(ctx, request, answer, files...)
}

// ask sends a request to the lane's process, which it starts if there is none. After an error that
// is doubted, or that the program has not reported itself, ask ends the process.
func (l *Lane) ask(ctx context.Context, request, answer any, files ...*os.File) (err error) {
	if l.process == nil {
		if l.process, err = l.program.fork(ctx); err != nil {
			return err
		}
		l.process.starting = true
		err = l.bindProcess(ctx)
	}
	l.process.starting = false
	if err == nil {
		l.process.early, l.process.patience, l.process.tally = l.early, l.patience, l.progress
		if err = l.process.call(ctx, request, answer, files...); err == nil || errors.As(err, new(*Error)) && !isDoubted(err) {
			return err
		}
	}
	ended := l.process
	l.process, err = nil, ended.endAfter(ctx, err)
	if ended.signal == syscall.SIGSEGV {
		l.program.hashInsteadOfMprotect.Store(true)
	}
	return err
}

// bindProcess gives a new process its model.
func (l *Lane) bindProcess(ctx context.Context) error {
	p := l.program
	// evaluate and export may write to the model.
	bind := map[string]any{"op": "bind", "hash_instead_of_mprotect": l.grad == nil || p.hashInsteadOfMprotect.Load(), "trains": l.grad != nil, "extras": p.Extras, "spans": nil}
	switch {
	case l.params == nil:
		return nil
	case l.keeper != nil:
		bind["spans"] = l.settings.spans
	case p.options.What.HasOwnOptimizer():
		bind["op"] = "load"
	case l.grad != nil:
		_, bind["spans"] = cutSpans(p.ModelTensors())
		fallthrough
	default:
		bind["tensors"] = p.Tensors
	}
	return l.process.call(ctx, bind, nil, l.params)
}

// Reload implements training.Reloader.
func (l *Lane) Reload() { l.reload, l.failure, l.diedIn, l.hasRetried = true, nil, nil, false }

// Close ends the lane's process.
func (l *Lane) Close() {
	if l.process != nil {
		l.process.end()
		l.process = nil
	}
}

// seedOf returns a seed for the generators of a program. PyTorch wants a signed number.
func seedOf(w *job.What, parts ...uint64) uint64 {
	return counter.Key(w.Seed, counter.Program, parts...) >> 1
}
