package engine

import (
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/exact"
	"github.com/ringleader-dev/ringleader/training"
)

// checkFinite refuses a sum that has values which cannot be summed. It returns errTooNarrow if they
// fit in a second pass. All members return the same error, since all read the same trailer.
func (e *Engine) checkFinite(tr *exact.Trailer) error {
	tensors := e.model.Tensors
	if found := tr.NaN(); len(found) > 0 {
		return &training.JobError{Err: fmt.Errorf("step %d: %s%s",
			e.step+1, describeNonFinite("NaN", found, tensors, e.nameShard), e.nameExamples(found[0].Shard))}
	}
	found := tr.Overflow()
	if len(found) == 0 {
		return nil
	}
	if e.exponents.mayWiden() && !slices.ContainsFunc(found, func(b exact.Bad) bool { return b.Loss }) {
		return errTooNarrow
	}
	value := fmt.Sprintf("infinity or a value beyond the range of %s (%g)", e.what.Reduction, e.sum.maxLimit())
	advice := "lower what.optimizer.lr"
	if e.kept != nil {
		advice = "lower the learning rate"
	}
	if e.model.EarlyOverflow != "" {
		advice += ", or, in the first steps, " + e.model.EarlyOverflow
	}
	return &training.JobError{
		Err: fmt.Errorf("step %d: %s; %s%s",
			e.step+1, describeNonFinite(value, found, tensors, e.nameShard), advice, e.nameExamples(found[0].Shard)),
	}
}

// applyUpdate applies the mean gradient to the state, and returns the gradient's norm. Nothing
// interrupts it.
func (e *Engine) applyUpdate(tr *exact.Trailer) (norm float64, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.validates(e.step) && e.findValidated() == nil {
		return 0, fmt.Errorf("update step %d: its validation is missing", e.step)
	}
	if e.kept != nil {
		return e.updateKept(tr)
	}
	grad := e.lanes[0].grad
	norm = e.sum.writeGradient(grad, max(tr.ValidUsers(), 1))
	e.statistics.writeMeans(e.lanes[0], e.params, tr.Users()) // the update hashes them
	st := training.State{
		Params: e.params, Moment1: e.m1, Moment2: e.m2, Beta1Power: e.scalars.Beta1Power,
		Beta2Power: e.scalars.Beta2Power, Hashes: e.hashSums,
	}
	spread := func(n int, do func(l device.Lane, lo, hi int)) {
		e.spreadOperators(n, func(l *lane, lo, hi int) { do(l.ops, lo, hi) })
	}
	if err = e.optimizer.UpdateWithNorm(spread, &st, grad, norm, int64(e.step), int64(e.model.Steps)); err != nil {
		return norm, &training.JobError{Err: err} // the state is unchanged
	}
	e.recordUpdate()
	if err := e.syncLanes(); err != nil {
		e.step = NoState // the device failed in the middle of the update
		return norm, fmt.Errorf("update: %w", err)
	}
	e.scalars.Beta1Power, e.scalars.Beta2Power = st.Beta1Power, st.Beta2Power
	e.finishStep(tr)
	return norm, nil
}

// finishStep advances the parts of the state that no optimizer changes.
func (e *Engine) finishStep(tr *exact.Trailer) {
	e.scalars.Ledger += tr.Ledger()
	e.scalars.Users += uint64(tr.Users())
	e.scalars.Tokens += uint64(tr.Tokens())
	e.scalars.Positions = e.nextPositions()
	e.scalars.Validations = e.nextValidations()
	e.exponents.finishStep()
	e.step++
}
