package program

import (
	"context"
	"errors"
	"os"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/training"
)

// A GPU reports its faults late, and in the words of whichever library waits for it. So an error of
// a process with a GPU ends the job only if it comes back in a new process. The process of a
// program's own optimizer holds the state, which is copied to the host before that.

// doubtedError is an *Error whose cause may be the GPU.
type doubtedError struct{ cause *Error }

func (e doubtedError) Error() string { return e.cause.Text }

func (e doubtedError) Unwrap() error { return e.cause }

func isDoubted(err error) bool { return errors.As(err, new(doubtedError)) }

// doubtsNumbers tells whether a NaN or an infinity must come back in a new process. A model that
// has diverged has them in all shards, so a pass tries only one new process.
func (l *Lane) doubtsNumbers() bool { return !l.program.options.isOnHost() && !l.hasRetried }

// explain tells the trainer why the keeper has failed outside of a shard and an update.
func (k *keeper) explain(err error) error {
	if isDoubted(err) {
		return k.source.explainFailure(err, k.step, updateShard)
	}
	return asTrainingError(err)
}

// guardState lets the state of a keeper that is alone outlive its process, until the next update.
func (k *keeper) guardState(ctx context.Context) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.explain(k.copyState(ctx))
}

// copyState is guardState for a caller that holds mu.
func (k *keeper) copyState(ctx context.Context) (err error) {
	if k.safe == nil {
		k.safe, err = k.dumpState(ctx, true, nil)
	}
	return err
}

func (k *keeper) dropCopy() {
	if k.safe != nil {
		k.safe.Close()
		k.safe = nil
	}
}

// renewProcess moves the state to a new process. If that fails, the state is lost.
func (k *keeper) renewProcess(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	if err := k.copyState(ctx); err != nil {
		return err
	}
	return k.startProcess(ctx, k.safe, nil)
}

// compute is call for a request about shards. t may show their progress, and early may be nil. If
// the error is doubted and the keeper holds its state, it has a new process for another attempt.
func (k *keeper) compute(ctx context.Context, t *tally, early func(span int), request, answer any, files ...*os.File) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	p := k.process
	if p == nil {
		return errNoState
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	p.tally, p.early = t, early
	err := k.call(ctx, request, answer, files...)
	p.tally, p.early = nil, nil
	if isDoubted(err) || k.process == nil {
		_ = k.renewProcess(ctx) // err says more
	}
	return err
}

// evaluateHere calls evaluate in the process that holds the state, since a GPU has room for one
// model. If evaluate fails or changes the state, a new process loads a copy of the earlier state.
func (k *keeper) evaluateHere(ctx context.Context, step ringleader.Step) (func(context.Context) (training.Evaluation, error), error) {
	s := k.source
	if err := k.copyState(ctx); err != nil {
		return nil, k.explain(err)
	}
	defer k.dropCopy()
	for attempt := 1; ; attempt++ {
		var answer evaluated
		call := s.program.folders.beginCall()
		k.process.patience = s.program.options.evaluationPatience()
		err := k.process.call(ctx, map[string]any{"op": "evaluate_here", "step": step, "outputs": call.path()}, &answer)
		if err != nil && !errors.As(err, new(*Error)) {
			err, k.process = k.process.endAfter(ctx, err), nil
		}
		again := s.program.mayRepeatEvaluation(ctx, attempt, answer.list(), err)
		if err != nil || again || answer.Spoiled {
			if lost := k.renewProcess(ctx); lost != nil {
				call.close()
				return nil, k.explain(lost)
			}
		}
		if again {
			call.close()
			continue
		}
		call.findWritten()
		return func(ctx context.Context) (training.Evaluation, error) {
			return s.endEvaluation(ctx, call, answer.list(), err)
		}, nil
	}
}
