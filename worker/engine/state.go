package engine

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/training"
)

// StateStep returns the completed steps of the state, or NoState.
func (e *Engine) StateStep() ringleader.Step {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.kept != nil && !e.kept.keeper.Holds() {
		return NoState // it was lost in a shard
	}
	return e.step
}

// Scalars returns the numbers that belong to the state, such as the users trained so far.
func (e *Engine) Scalars() checkpoints.Scalars {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.scalars
}

// DropState gives up the state and keeps the memory for the next one.
func (e *Engine) DropState() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.step = NoState
}

// InitialiseState makes the state at step 0, which is a pure function of the job.
func (e *Engine) InitialiseState() error {
	if e.kept != nil {
		return e.restoreKept(&checkpoints.State{})
	}
	return e.installState(&checkpoints.State{Scalars: checkpoints.Scalars{Beta1Power: 1, Beta2Power: 1}},
		func(ops device.Lane) error {
			for _, vector := range []device.F32{e.params, e.m1, e.m2} {
				device.Zero(ops, vector)
			}
			params := device.View(e.dev, e.params)
			if params == nil {
				params = make([]float32, e.size)
			}
			if err := e.source.Init(params); err != nil {
				return &training.JobError{Err: fmt.Errorf("initialise parameters: %w", err)}
			}
			device.Upload(ops, e.params, params)
			return nil
		})
}

// LoadState replaces the state by the state of a checkpoint. A checkpoint of another job (a fork)
// may lack exponents, or have exponents that this job does not need.
func (e *Engine) LoadState(st *checkpoints.State) error {
	if (st.Own != nil) != (e.kept != nil) {
		return &training.JobError{Err: fmt.Errorf("the state at step %d is that of another optimizer than %s", st.Step, e.what.Optimizer.Name)}
	}
	if e.kept != nil && st.Job != e.digest {
		return e.forkKept(training.Fork{State: st})
	}
	if e.kept != nil {
		return e.restoreKept(st)
	}
	if err := st.Match(e.namedTensors(nil)); err != nil {
		return &training.JobError{Err: err}
	}
	return e.installState(st, func(ops device.Lane) error {
		for i, t := range e.model.Tensors {
			lo, hi := t.Offset, t.Offset+t.Len()
			device.Upload(ops, e.params.Slice(lo, hi), st.Params[i].Data)
			device.Upload(ops, e.m1.Slice(lo, hi), st.Moment1[i].Data)
			if e.m2.N > 0 {
				device.Upload(ops, e.m2.Slice(lo, hi), st.Moment2[i].Data)
			}
		}
		return nil
	})
}

// installState takes step, scalars and exponents from st, and lets writeVectors write the rest.
func (e *Engine) installState(st *checkpoints.State, writeVectors func(device.Lane) error) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	ops := e.lanes[0].ops
	e.scalars, e.step = st.Scalars, NoState
	e.exponents.installState(st.Exponents)
	if err := writeVectors(ops); err != nil {
		return err
	}
	err := ops.Sync()
	e.written = e.hashState()
	if err = errors.Join(err, e.syncLanes()); err != nil {
		return fmt.Errorf("install state at step %d: %w", st.Step, err)
	}
	e.step = st.Step
	return nil
}

// CopyParams copies the parameters to the host. Any goroutine may call it.
func (e *Engine) CopyParams() ([]checkpoints.Tensor, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.step == NoState || e.kept != nil {
		return nil, errors.New("copy parameters: this worker holds none")
	}
	return e.copyVector(e.params, nil), e.copier.Sync()
}

// Snapshot copies the state to the host. Training waits only for this part of a checkpoint. The
// copy reuses the memory of old, a snapshot that is no longer needed, or nil: to get new memory
// from the system takes longer than the copy. Any goroutine may call Snapshot.
func (e *Engine) Snapshot(old *checkpoints.State) (*checkpoints.State, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.step == NoState {
		return nil, errors.New("copy state: this worker holds none")
	}
	if e.kept != nil {
		err := e.dumpKept()
		return e.kept.dump, err
	}
	if old == nil {
		old = &checkpoints.State{}
	}
	return &checkpoints.State{
		Job: e.digest, Step: e.step, Exponents: e.exponents.cloneState(), Scalars: e.scalars,
		Params: e.copyVector(e.params, old.Params), Moment1: e.copyVector(e.m1, old.Moment1),
		Moment2: e.copyVector(e.m2, old.Moment2), Frozen: e.model.Frozen,
	}, e.copier.Sync()
}

// copyElements is the size of one copy to the host, which advances the heartbeat. A whole vector of
// a large model takes longer than the hang deadline.
const copyElements = 1 << 24

// copyVector copies a vector of the state to the host. It reuses the memory of old, if namedTensors
// has cut old from a vector of this size. The caller holds mu.
func (e *Engine) copyVector(from device.F32, old []checkpoints.Tensor) []checkpoints.Tensor {
	var flat []float32
	if len(old) > 0 && cap(old[0].Data) >= e.size {
		flat = old[0].Data[:e.size]
	} else {
		flat = make([]float32, e.size)
	}
	for lo := 0; lo < e.size; lo += copyElements {
		e.downloadPart(flat[lo:min(lo+copyElements, e.size)], from, lo)
	}
	return e.namedTensors(flat)
}

// namedTensors cuts a flat vector into the model's tensors, which share its memory. The tensors of
// nil have no data.
func (e *Engine) namedTensors(flat []float32) []checkpoints.Tensor {
	ts := make([]checkpoints.Tensor, len(e.model.Tensors))
	for i, t := range e.model.Tensors {
		if ts[i].Name, ts[i].Shape = t.Name, slices.Clone(t.Shape); flat != nil {
			ts[i].Data = flat[t.Offset : t.Offset+t.Len()]
		}
	}
	return ts
}
