package program

import (
	"context"

	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// A GPU reports its faults late, and in the words of whichever library waits for it. So an error of
// a process with a GPU ends the job only if it comes back in a new process. The process of a
// program's own optimizer holds the state, which is copied to the host before that.

// explain tells the trainer why the keeper has failed outside of a shard and an update.
func (k *keeper) explain(err error) error {
	if isRetryable(err) {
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

// computeShards sends a request about shards to the optimizer process, which the end of ctx does
// not interrupt. After a retryable error a new process has the state, unless that is lost.
func (k *keeper) computeShards(ctx context.Context, request pyproc.Request, answer any, o pyproc.CallOptions) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.process == nil {
		return errNoState
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	err := k.call(context.WithoutCancel(ctx), request, answer, o)
	if isRetryable(err) || k.process == nil {
		// A shard that is verified comes between the step's rows and its update. err says more than
		// the errors here.
		if k.renewProcess(ctx) == nil && k.rows != nil {
			_ = k.change(ctx, k.rows, nil)
		}
	}
	return err
}

// evaluateHere calls evaluate in the process that holds the state, since a GPU has room for one
// model. If evaluate fails or changes the state, a new process loads a copy of the earlier state.
func (k *keeper) evaluateHere(ctx context.Context) (func(context.Context) (training.Evaluation, error), error) {
	s := k.source
	if err := k.copyState(ctx); err != nil {
		return nil, k.explain(err)
	}
	defer k.dropCopy()
	for attempts := s.program.beginAttempts(); ; {
		var answer evaluated
		call := s.program.folders.beginCall()
		request := pyproc.EvaluateHereRequest(newEvaluateRequest(ctx, call))
		err := k.call(ctx, request, &answer, s.program.options.evaluationLimits())
		again := attempts.needAnother(ctx, answer.list(), err)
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
