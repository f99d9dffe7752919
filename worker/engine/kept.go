package engine

import (
	"context"
	"fmt"
	"math"
	"runtime/debug"
	"slices"
	"weak"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/exact"
	"github.com/ringleader-dev/ringleader/training"
)

// keptState is what an engine knows of a state that a training.Keeper holds. The engine's mu guards
// it, and the calls of the keeper. Nothing interrupts these calls: the keeper has deadlines.
type keptState struct {
	keeper  training.Keeper
	written training.Kept
	failure error              // of the last Digest or FullDigest, for CheckMemory
	dump    *checkpoints.State // of the present step, with its digest; nil: none yet
	digest  ringleader.Digest

	dropped   weak.Pointer[checkpoints.State] // the last large dump
	sinceDrop int                             // steps
}

// restoreKept gives the keeper a state, or the first one if st.Own is nil.
func (e *Engine) restoreKept(st *checkpoints.State) error {
	return e.installKept(st, func() (training.Kept, error) { return e.kept.keeper.Restore(context.Background(), st.Own) })
}

// installKept takes step, scalars and exponents from st, and lets load give the keeper the rest.
func (e *Engine) installKept(st *checkpoints.State, load func() (training.Kept, error)) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.step = NoState
	written, err := load()
	if err == nil {
		err = e.followKeeper(written)
	}
	if err != nil {
		return err
	}
	exponents := st.Exponents
	if len(exponents) != e.exponents.count() { // of a fork, which sums other tensors
		exponents = nil
	}
	e.exponents.installState(exponents)
	e.scalars, e.step = st.Scalars, st.Step
	return nil
}

// updateKept has the keeper apply the mean gradient. The caller holds mu.
func (e *Engine) updateKept(tr *exact.Trailer) (norm float64, err error) {
	grad, count := e.lanes[0].grad, max(tr.ValidUsers(), 1)
	norm = e.sum.writeGradient(grad, count)
	if err := e.syncLanes(); err != nil {
		return norm, fmt.Errorf("update: %w", err)
	}
	u := training.Update{Step: e.step, Device: e.dev, Grad: grad, Extras: e.extras, Count: count, Last: e.endsWithPass() || e.mayStopAfterPass()}
	if v := e.findValidated(); v != nil {
		u.Metrics = v.Numbers
	}
	written, err := e.kept.keeper.Update(context.Background(), u)
	if err == nil {
		norm = math.Hypot(norm, written.RowsNorm)
		e.finishStep(tr)
		err = e.followKeeper(written)
	}
	if err != nil {
		e.step = NoState // the update may have stopped half-way
	}
	return norm, err
}

// giveRows calls TakeRows of the keeper.
func (e *Engine) giveRows(rows []string, compare bool) (hash uint64, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if hash, err = e.kept.keeper.(training.TableKeeper).TakeRows(context.Background(), e.step, rows, compare); err != nil {
		e.step = NoState
	}
	return hash, err
}

// hashTables calls HashTables of the keeper, if the model has tables, and sets failure.
func (e *Engine) hashTables() (hash uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if k := e.kept; e.model.Tables && k.failure == nil && len(e.failures) == 0 {
		if hash, k.failure = k.keeper.(training.TableKeeper).HashTables(context.Background()); k.failure != nil {
			e.step = NoState
		}
	}
	return hash
}

// largeDump is a number of parameters. Above it, the engine forces a GC after copying the state.
// Without one, the heap would grow to twice the dump's size.
const largeDump = 1 << 24

// releaseDump drops the dump after the state has changed. A checkpoint may use a large one for some
// more steps, so garbage is collected after 1, 2, 4 and so on steps, until the dump is gone.
func (e *Engine) releaseDump() {
	k := e.kept
	if k.dump != nil && e.Size() >= largeDump {
		k.dropped, k.sinceDrop = weak.Make(k.dump), 0
	}
	k.dump = nil
	if k.sinceDrop++; k.sinceDrop&(k.sinceDrop-1) == 0 && k.dropped.Value() != nil {
		debug.FreeOSMemory()
	}
}

// followKeeper records what the keeper has written. If the gradient has other tensors from now on,
// it reserves sums and lanes anew, and the exponents begin as in the first step.
func (e *Engine) followKeeper(written training.Kept) (err error) {
	e.kept.written = written
	e.releaseDump()
	if e.sum != nil && slices.EqualFunc(written.Tensors, e.model.Tensors, func(a, b training.Tensor) bool {
		return a.Name == b.Name && a.Len() == b.Len()
	}) {
		return nil
	}
	e.releaseSums()
	e.model.Tensors, e.model.Spans, e.size = written.Tensors, written.Spans, training.SizeOf(written.Tensors)
	e.bucketSize = 0
	if err = e.reserveSums(); err == nil {
		err = e.reserveLanes(e.wanted)
	}
	if err != nil && e.reserved > 0 {
		return nil // fewer lanes compute the same bits
	}
	if err != nil {
		e.releaseSums()
	}
	return adviseOnMemory(err, e.model.StateSettings)
}

// hashKept returns the digest that members compare in each step. It covers the model; a change of
// the optimizer's state shows in the model after the next update.
func (e *Engine) hashKept(wide bool) ringleader.Digest {
	e.mu.Lock()
	defer e.mu.Unlock()
	hash := e.kept.written.Hash
	// A shard that has failed may have changed the model, and its error says more.
	if e.kept.failure = nil; len(e.failures) == 0 {
		hash = e.checkKept()
	}
	return e.finishDigest(stateHash{params: hash}, wide)
}

// checkKept has the keeper hash the model, and sets failure. The caller holds mu.
func (e *Engine) checkKept() (hash uint64) {
	k := e.kept
	if hash, k.failure = k.keeper.Hash(context.Background()); k.failure != nil {
		e.step = NoState
	} else if Fenced && hash != k.written.Hash {
		k.failure = &ChangedError{e.step}
	}
	return hash
}

// digestKept returns the digest of the whole state, as a checkpoint has it.
func (e *Engine) digestKept() ringleader.Digest {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.checkKept(); e.kept.failure == nil {
		e.kept.failure = e.dumpKept()
	}
	return e.kept.digest
}

// dumpKept copies the state out of the keeper, once in a step. The caller holds mu.
func (e *Engine) dumpKept() error {
	k := e.kept
	if k.dump != nil {
		return nil
	}
	own, frozen, err := k.keeper.Dump(context.Background())
	if err != nil {
		return err // a step may be running, so only StateStep tells that the state is lost
	}
	k.dump = &checkpoints.State{
		Job: e.digest, Step: e.step, Own: own, Frozen: frozen, Exponents: e.exponents.cloneState(), Scalars: e.scalars,
	}
	k.digest = e.digestState(k.dump)
	return nil
}

// digestState returns the digest of a state on the host. It advances the heartbeat, because a large
// state takes longer than the hang deadline.
func (e *Engine) digestState(st *checkpoints.State) (digest ringleader.Digest) {
	e.beatDuring(func() { digest = st.Digest() })
	return digest
}

// LearningRate returns the rate of the last update. A training.Keeper may not know it. Only the
// goroutine that trains calls LearningRate.
func (e *Engine) LearningRate() (rate float64, known bool) {
	if e.kept != nil {
		return e.kept.written.LearningRate, e.kept.written.HasRate
	}
	return training.LearningRate(e.what.Optimizer, int64(e.step)-1, int64(e.model.Steps)), true
}

// BeginEvaluation returns a function that scores the present state while training goes on. The
// caller calls the function once.
func (e *Engine) BeginEvaluation(ctx context.Context) (func(context.Context) (training.Evaluation, error), error) {
	if e.kept == nil {
		params, err := e.CopyParams()
		step := e.StateStep()
		return func(ctx context.Context) (training.Evaluation, error) {
			return e.source.Evaluate(training.WithStep(ctx, step), params)
		}, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	evaluate, err := e.kept.keeper.BeginEvaluation(training.WithStep(ctx, e.step))
	if err != nil {
		e.step = NoState
	}
	return evaluate, err
}
