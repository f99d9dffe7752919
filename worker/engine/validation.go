package engine

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/retention"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// A validation changes no state. Its result enters the state with the update that follows, so each
// step has one state, and a gang that begins at the step validates it again.

// Validated is what all members know after a validation.
type Validated struct {
	training.Evaluation
	Step    ringleader.Step
	IsBest  bool   // so far, by what.stop
	Stopped string // why the job ends at this step; empty: it goes on
	// Unrepeated is the text of a second evaluation that has given other numbers, or empty.
	Unrepeated string

	record checkpoints.Record // with this validation
}

// IsValidationDue tells whether Validate must come before the next Step.
func (e *Engine) IsValidationDue() bool { return e.model.Validates(e.StateStep()) }

// Validate evaluates the state on each member of the group, and compares their numbers. If one has
// an error or other numbers, all return the same *training.JobError, and keep their states.
func (e *Engine) Validate(ctx context.Context, group *allreduce.Group) (*Validated, error) {
	return e.ValidateWith(ctx, group, func(ctx context.Context, evaluate func(context.Context)) error {
		beatDuring(e.heartbeat, func() { evaluate(ctx) })
		return ctx.Err()
	})
}

// ValidateWith is Validate for a caller that may abandon the evaluation. run calls evaluate at most
// once, and waits for its return. It may use the group meanwhile, but not the engine. An error of
// run ends the validation, and leaves the state as it is.
func (e *Engine) ValidateWith(
	ctx context.Context, group *allreduce.Group, run func(ctx context.Context, evaluate func(context.Context)) error,
) (*Validated, error) {
	e.validated = nil
	v := &Validated{Step: e.StateStep()}
	living, end := WhileGroupLives(ctx, group)
	var lost, failure error
	err := run(living, func(ctx context.Context) {
		v.Evaluation, failure, lost = e.evaluateState(training.WithValidation(ctx, group.Rank() == 0))
		if lost == nil && failure == nil && group.Size() == 1 {
			v.Unrepeated, lost = e.repeatValidation(ctx, v)
		}
	})
	if err = end(cmp.Or(err, lost)); err != nil {
		return nil, err
	}
	if failure == nil && math.IsNaN(v.Score) {
		failure = fmt.Errorf("%s; want a finite value of the job's metric", v.Text)
	}
	if err := e.compareValidations(ctx, group, v, failure); err != nil {
		return nil, err
	}
	if v.record, err = e.Scalars().Validations.Record(); err != nil {
		return nil, &training.JobError{Err: err}
	}
	if stop := e.what.Stop; e.what.Stops() {
		v.record.Waited++
		now, before := retention.Scored{Step: int64(v.Step), Score: v.Score}, retention.Scored{Step: int64(v.record.Step), Score: v.record.Score}
		if v.IsBest = v.record.Step == 0 || retention.CompareScores(now, before) < 0; v.IsBest {
			v.record = checkpoints.Record{Step: v.Step, Score: v.Score}
		}
		if v.record.Waited >= stop.Patience {
			v.Stopped = fmt.Sprintf("%s has not improved since step %d, and what.stop.patience is %d", v.Metric.Name, v.record.Step, stop.Patience)
		}
	}
	e.validated = v
	return v, nil
}

// evaluateState scores the present state. failure is an error of the evaluation, and lost one of
// the engine.
func (e *Engine) evaluateState(ctx context.Context) (_ training.Evaluation, failure, lost error) {
	evaluate, lost := e.BeginEvaluation(ctx)
	if lost != nil {
		return training.Evaluation{}, nil, lost
	}
	result, failure := evaluate(ctx)
	return result, failure, nil
}

// repeatValidation stands in for the comparison with other members, in the first validation of an
// engine whose result may depend on the numbers. It returns Validated.Unrepeated.
func (e *Engine) repeatValidation(ctx context.Context, first *Validated) (text string, lost error) {
	if e.hasRepeated || !e.what.Stops() && e.model.Keeper == nil {
		return "", nil
	}
	second, failure, lost := e.evaluateState(training.WithValidation(ctx, false))
	if e.hasRepeated = ctx.Err() == nil; failure == nil && hashNumbers(second.Numbers) != hashNumbers(first.Numbers) {
		text = second.Text
	}
	return text, lost
}

// compareValidations returns an error unless all members have the same numbers.
func (e *Engine) compareValidations(ctx context.Context, group *allreduce.Group, v *Validated, failure error) error {
	const failed = -1
	hashes, text := make([]int64, group.Size()), v.Text
	if hashes[group.Rank()] = hashNumbers(v.Numbers); failure != nil {
		hashes[group.Rank()], text = failed, failure.Error()
	}
	if err := group.SumInt64(ctx, v.Step, validationBucket, hashes); err != nil {
		return err
	}
	textOf := func(rank int, bucket uint32) (string, error) {
		if rank != int(group.Rank()) {
			return shareText(ctx, group, v.Step, bucket, "")
		}
		return shareText(ctx, group, v.Step, bucket, text)
	}
	if rank := slices.Index(hashes, failed); rank >= 0 {
		why, err := textOf(rank, failureBucket)
		return cmp.Or[error](err, &training.JobError{Err: fmt.Errorf("validation at step %d: %s", v.Step, why)})
	}
	rank := slices.IndexFunc(hashes, func(h int64) bool { return h != hashes[0] })
	if rank < 0 {
		return nil
	}
	first, err := textOf(0, failureBucket)
	if err != nil {
		return err
	}
	other, err := textOf(rank, validationBucket+1)
	return cmp.Or[error](err, &training.JobError{Err: fmt.Errorf("validation at step %d: evaluate returns %s on rank 0, and other bits on rank %d (%s); "+
		"want the same data on all workers, and no times or random numbers of its own among the numbers", v.Step, first, rank, other)})
}

// hashNumbers returns a hash that is not negative. All NaNs are equal.
func hashNumbers(numbers map[string]float64) int64 {
	h := fnv.New64a()
	fmt.Fprint(h, numbers) // sorts the names, and prints all digits
	return int64(h.Sum64() >> 1)
}

// beatDuring advances a heartbeat, which may be nil, while do runs, which has deadlines of its own.
func beatDuring(heartbeat *atomic.Uint64, do func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		do()
	}()
	for tick := time.Tick(50 * time.Millisecond); ; {
		select {
		case <-done:
			return
		case <-tick:
			if heartbeat != nil {
				heartbeat.Add(1)
			}
		}
	}
}

// findValidated returns the validation of the present state, or nil.
func (e *Engine) findValidated() *Validated {
	if v := e.validated; v != nil && v.Step == e.step {
		return v
	}
	return nil
}

// nextValidations returns the record after this pass. The caller holds mu.
func (e *Engine) nextValidations() checkpoints.Validations {
	if v := e.findValidated(); v != nil && e.what.Stops() {
		return checkpoints.PackRecord(v.record)
	}
	return e.scalars.Validations
}

// mayStopAfterPass tells whether the next validation may stop the job. The caller holds mu.
func (e *Engine) mayStopAfterPass() bool {
	if !e.what.Stops() || !e.model.Validates(e.step+1) {
		return false
	}
	r, _ := e.nextValidations().Record() // the validation reports the error
	return r.Step > 0 && r.Waited+1 >= e.what.Stop.Patience
}
